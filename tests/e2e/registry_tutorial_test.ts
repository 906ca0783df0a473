/** The tutorial of the service registry, which kills a data node, the master and the leader, and the README's examples. */

import { assertEquals, assertMatch } from "@std/assert";
import { builtPackage, NPM_INSTALL, output, PROJECT } from "./harness/package.ts";
import { TempDirectory } from "./harness/process.ts";
import { blocksOf, follow, read, Terminal } from "./harness/tutorial.ts";
import { needs } from "../runner/tools.ts";

/** Gives the page longer TTLs: on a busy machine, a failover may outlast its own. */
function withLongTtls(page: string): string {
  return page.replace("ttlMs = 20_000", "ttlMs = 50_000").replace("--ttl 20s", "--ttl 50s");
}

const SECOND_SECTION = /^(?=## 2\.)/m;

function endsOfLogs(directory: string): string {
  const names = [...Deno.readDirSync(directory)].map(({ name }) => name).filter((name) =>
    name.endsWith(".log")
  );
  const endOf = (name: string) =>
    Deno.readTextFileSync(`${directory}/${name}`).split("\n").slice(-10).join("\n");
  return names.sort().map((name) => `${name}:\n${endOf(name)}`).join("\n");
}

async function tryReadme(terminal: Terminal, directory: string): Promise<void> {
  const readme = read("README.md");
  Deno.writeTextFileSync(`${directory}/readme.txt`, blocksOf(readme, "text")[0]!);
  const printed = await terminal.run("kv shell --timeout-ms 1m < readme.txt");
  assertEquals(printed, "created\n1\nuser:7\t(hash)\n", terminal.errors());
  Deno.writeTextFileSync(`${directory}/readme.mjs`, blocksOf(readme, "js")[0]!);
  assertMatch(await terminal.run("node readme.mjs && echo ended"), /token \d+\nended\n$/, terminal.errors());
}

Deno.test(
  "the registry's tutorial runs as it is written",
  needs("zookeeper", "network", "node"),
  async () => {
    await using directory = await TempDirectory.make();
    const { path } = directory;
    const page = withLongTtls(read("commands/manual/tutorial-registry.md"));
    // This stands for the page's first block. The terminal has no network, and install_test.ts installs from git.
    Deno.writeTextFileSync(`${path}/package.json`, "{}");
    await output([...NPM_INSTALL, await builtPackage()], path);
    const [service, copy] = blocksOf(page, "js");
    Deno.writeTextFileSync(`${path}/service.mjs`, service!);
    Deno.writeTextFileSync(`${path}/copy.mjs`, copy!);
    await using terminal = await Terminal.open(path);
    await terminal.run(`checkout='${PROJECT}'`);

    const [start, rest] = page.split(SECOND_SECTION);
    await follow(terminal, start!);
    await tryReadme(terminal, path);
    await follow(terminal, rest!).catch((cause) => {
      throw new Error(`the tutorial has failed. Its logs end with:\n${endsOfLogs(path)}`, { cause });
    });
  },
);
