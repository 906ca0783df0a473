/** Every documented way to install kv, from a git URL and from the built package, outside the checkout. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { VERSION } from "../../core/platform/version.ts";
import manifest from "../../package.json" with { type: "json" };
import { Connection } from "../differential/resp.ts";
import { builtPackage, NPM_INSTALL, output, PROJECT } from "./harness/package.ts";
import { KvProcess, patient, TempDirectory } from "./harness/process.ts";
import { byTier } from "../unit/fuzz.ts";
import { needs } from "../runner/tools.ts";

const BUN = `@oven/bun-linux-${Deno.build.arch === "x86_64" ? "x64" : "aarch64"}`;
const TOOLS = [`${BUN}@1.5.0`, "typescript@7.1.2", "esbuild@0.28.2"];
/** The default tier tries only the first way, which is that of the README. */
const TRIES_ALL_WAYS = byTier({ default: false, long: true });
const NOBODY = 65534;

const BODY = `
async function main() {
  const kv = connect(undefined, { timeoutMs: 60000 });
  const key = "count:" + Math.random();
  await kv.put(key, 41);
  await kv.add(key);
  console.log((await kv.get(key))?.text(), await kv.get("").catch((error) => error instanceof KvError));
  await kv.close();

  const other = connect(undefined, { timeoutMs: 60000, db: 1, prefix: key });
  await other.put("a", 1, { ttlMs: 600000 });
  await other.put("a", 2, { keepTtl: true });
  await other.persist("a");
  const lead = await other.elect("b", "me");
  const seen = [await other.ttl("a"), (await other.leader("b"))?.text()];
  for await (const entry of other.list("", { reverse: true })) seen.push(entry.key);
  await lead.resign();
  for await (const event of other.resumeWatch({ prefix: "" }, "")) {
    seen.push(event.type);
    if (event.type === "cursor") break;
  }
  const session = await other.session({ ttlMs: 600000 });
  await session.put("c", 1);
  seen.push(String(await other.count("c")));
  await session.close();
  seen.push(String(await other.count("c")));
  console.log(seen.join(" "));
  await other.close();
}
main();
`;
const PRINTED = "42 true\nInfinity me b a reset put ready cursor 1 0\n";
const IMPORT = 'import { connect, KvError } from "kv-client";';
const MISUSE = "// @ts-expect-error: the types are not `any`\nconnect().get(7);\n";
const PROGRAMS = {
  "app.mjs": IMPORT + BODY,
  "app.cjs": 'const { connect, KvError } = require("kv-client");' + BODY,
  "both.cjs":
    'import("kv-client").then(({ KvError }) => console.log(KvError === require("kv-client").KvError));',
  "esm.mts": IMPORT + BODY + MISUSE,
  "cjs.cts": IMPORT + BODY + MISUSE,
};

/** Commits the working tree, less its tests, to a new repository. */
async function makeRepository(directory: string): Promise<void> {
  for (const name of [...manifest.files, "package.json", "README.md", "LICENSE", ".gitignore"]) {
    cpSync(`${PROJECT}/${name}`, `${directory}/${name}`, { recursive: true });
  }
  const env = { GIT_CONFIG_GLOBAL: "/dev/null" };
  const git = ["git", "-c", "user.name=test", "-c", "user.email=test@localhost"];
  for (const args of [["init", "-q"], ["add", "."], ["commit", "-qm", "test"]]) {
    await output([...git, ...args], directory, env);
  }
}

/**
 * The command prefix of a user with an empty home directory, and so without Deno or a cache. When the tests run as root,
 * it is the user nobody, who cannot write to what root has installed.
 */
async function newUser(home: string): Promise<string[]> {
  Deno.mkdirSync(home);
  const registry = (await output(["npm", "config", "get", "registry"], home)).trim();
  const unset = ["KV_DENO", "DENO_DIR", "XDG_CACHE_HOME", "XDG_STATE_HOME"].flatMap((name) => ["-u", name]);
  const env = ["env", ...unset, `HOME=${home}`, `TMPDIR=${home}`, `NPM_CONFIG_REGISTRY=${registry}`];
  if (Deno.uid() !== 0) return env;
  Deno.chownSync(home, NOBODY, NOBODY);
  return ["setpriv", `--reuid=${NOBODY}`, `--regid=${NOBODY}`, "--clear-groups", ...env];
}

/** Starts `kv up` with this command line, writes a key, reads it in Lua, and passes the cluster's address to `use`. */
async function withCluster(
  kv: readonly string[],
  cwd: string,
  use?: (address: string) => Promise<void>,
): Promise<void> {
  const args = ["up", "--addr", "127.0.0.1:", "--dir", `data-${crypto.randomUUID()}`];
  await using up = new KvProcess(patient(args), {
    program: kv.at(-1),
    via: kv.slice(0, -1),
    cwd,
    group: true,
  });
  const env = { KV_ADDR: await up.ready("master") };
  await up.errorLine(/^kv is ready/);
  assertEquals(await output([...kv, ...patient(["put", "greeting", "hello"])], cwd, env), "created\n");
  using redis = await Connection.open(Number((await up.ready("redis")).split(":").at(-1)));
  const [reply] = await redis.send([["eval", "return redis.call('get', 'greeting')", "0"]]);
  assertEquals(reply!.text, "hello");
  // Only a worker thread has so much Lua heap.
  const [large] = await redis.send([["eval", "return #string.rep(string.rep('x', 1e4), 7e3)", "0"]]);
  assertEquals(large!.text, "70000000");
  await use?.(env.KV_ADDR);
}

/** Installs the client into a new application, and runs and type-checks programs there. */
async function checkClient(source: string, app: string, tools: string, address: string): Promise<void> {
  Deno.mkdirSync(app);
  for (const [name, text] of Object.entries({ ...PROGRAMS, "package.json": "{}" })) {
    Deno.writeTextFileSync(`${app}/${name}`, text);
  }
  await output([...NPM_INSTALL, source], app);
  const runtimes = [
    ["node"],
    [Deno.execPath(), "run", "--quiet", "--allow-net", "--allow-env"],
    [`${tools}/${BUN}/bin/bun`],
  ];
  for (const runtime of runtimes) {
    const run = (program: string) => output([...runtime, program], app, { KV_ADDR: address, NO_COLOR: "1" });
    const printed = [await run("app.mjs"), await run("app.cjs"), await run("both.cjs")];
    assertEquals(printed, [PRINTED, PRINTED, "true\n"], runtime[0]);
  }
  for (const [format, bundle] of Object.entries({ esm: "bundle.mjs", cjs: "bundle.cjs" })) {
    const flags = ["--bundle", "--platform=node", `--format=${format}`, `--outfile=${bundle}`];
    await output([`${tools}/.bin/esbuild`, "app.mjs", ...flags], app);
    assertEquals(await output(["node", bundle], app, { KV_ADDR: address, NO_COLOR: "1" }), PRINTED);
  }
  for (const flags of [[], ["--module", "nodenext"], ["--module", "preserve"]]) {
    await output([`${tools}/.bin/tsc`, "--strict", "--noEmit", ...flags, "esm.mts", "cjs.cts"], app);
  }
}

Deno.test("package.json has the version of kv, and the libraries of deno.json", () => {
  const { imports } = JSON.parse(Deno.readTextFileSync(`${PROJECT}/deno.json`));
  assertEquals(manifest.version, VERSION);
  for (const [name, range] of Object.entries(manifest.dependencies)) {
    assertEquals(imports[name], `npm:${name}@${range.slice(1)}`);
  }
  // kv uses private members of this library, which a minor release may change.
  assertMatch(manifest.dependencies["@grpc/grpc-js"]!, /^~/);
});

Deno.test("the committed client bundle is current", async () => {
  const built = await builtPackage();
  for (const name of ["index.cjs", "index.mjs", "index.d.cts", "index.d.mts"]) {
    const file = `core/client/gen/${name}`;
    const fresh = await output(["tar", "-xzOf", built, `package/${file}`], PROJECT);
    assert(fresh === Deno.readTextFileSync(`${PROJECT}/${file}`), `${file} is stale: run scripts/build gen`);
  }
});

Deno.test("the package's README is the client reference", async () => {
  const readme = await output(["tar", "-xzOf", await builtPackage(), join("package", "README.md")], PROJECT);
  assertEquals(readme, Deno.readTextFileSync(join(PROJECT, "core/client", "README.md")));
});

Deno.test("installation", needs("node", "git"), async (t) => {
  await using temp = await TempDirectory.make();
  const { path } = temp;
  Deno.chmodSync(path, 0o755);
  const checkout = `${path}/checkout`;
  const home = `${path}/a home`;
  await makeRepository(checkout);
  const user = await newUser(home);
  await output([...NPM_INSTALL, "--ignore-scripts", "--prefix", `${path}/tools`, ...TOOLS], path);
  const sources = { git: `git+file://${checkout}`, package: `file:${await builtPackage()}` };

  for (const [name, source] of Object.entries(sources)) {
    await t.step(`${name}: npm install -g, then kv up as another user`, async (t) => {
      await output([...NPM_INSTALL, "-g", "--prefix", `${path}/${name}`, source], path);
      await withCluster([...user, `${path}/${name}/bin/kv`], home, async (address) => {
        await t.step(
          "npm install: the client on Node, Deno and Bun, as ESM and CommonJS, with types",
          () => checkClient(source, `${path}/${name}-app`, `${path}/tools/node_modules`, address),
        );
      });
    });

    if (!TRIES_ALL_WAYS) return;
    await t.step(`${name}: npx`, async () => {
      const npx = [
        "env",
        `KV_DENO=${Deno.execPath()}`,
        "npx",
        "--yes",
        "--prefer-offline",
        "--no-audit",
        `--cache=${path}/npm`,
        source,
      ];
      await withCluster(npx, path);
    });
  }

  await t.step("a read-only checkout runs", async () => {
    await output(["chmod", "-R", "a-w", checkout], path);
    try {
      await withCluster([...user, `${checkout}/scripts/kv`], home);
    } finally {
      await output(["chmod", "-R", "u+w", checkout], path);
    }
  });

  await t.step("deno install", async () => {
    const install = [Deno.execPath(), "install", "--quiet", "--root", `${path}/deno`];
    await output([...install, "-g", "-A", "-n", "kv", "--config", "deno.json", "main.ts"], checkout);
    const PATH = `${Deno.execPath().replace(/\/deno$/, "")}:${Deno.env.get("PATH")}`;
    const kv = ["env", `PATH=${PATH}`, `${path}/deno/bin/kv`];
    assertMatch(await output([...kv, "--version"], path), /^kv \d/);
    await withCluster(kv, path);
  });
});
