/** The manual's examples of every client library, all on one cluster whose primary hangs, and whose next one dies. */

import { assertEquals, assertMatch } from "@std/assert";
import { REDIS_PORT } from "../../../commands/redis/address.ts";
import { loopbackPlaces, Peers } from "../harness/peers.ts";
import { KvProcess, runKv, settles, TempDirectory } from "../harness/process.ts";
import { allProgress, assertSucceeds } from "../redis/failovers.ts";
import { redisReplies } from "../redis/inline.ts";
import { type Example, examplesOf, promisedExamples } from "../redis/matrix/examples.ts";
import { startLibraries } from "../redis/programs.ts";
import { splitAddress } from "../../../core/platform/address.ts";
import { CURRENT_PYTHON, GO_PATH, needs } from "../../runner/tools.ts";

const PROGRAMS = `${import.meta.dirname}/../redis/matrix`;
const FLAGS = ["--sentinel-port", "26379", "--cluster-enabled", "yes"];
const ROUNDS = 3;

/** The variables of the examples. */
interface Setup {
  readonly hosts: readonly string[];
  /** Of `kv redis`. */
  readonly host: string;
  readonly port: number;
  readonly password: string;
  readonly caFile: string | undefined;
}

async function buildGo(directory: string, examples: readonly Example[]): Promise<string> {
  const blocks = examples.map(({ name, code }) => `"${name}": func() (pool source) {\n${code}return\n},`);
  const source = Deno.readTextFileSync(`${PROGRAMS}/clients.go`).replace("// EXAMPLES", blocks.join("\n"));
  Deno.writeTextFileSync(`${directory}/clients.go`, source);
  const environment = ["GO111MODULE=off", `GOPATH=${GO_PATH}`, `GOCACHE=${directory}/go-cache`];
  const { code, err } = await runKv([...environment, "go", "build", "clients.go"], {
    program: "env",
    cwd: directory,
  });
  assertEquals(code, 0, err);
  return `${directory}/clients`;
}

/** One program runs all examples of a language. */
async function startProgram(
  directory: string,
  setup: Setup,
  examples: readonly Example[],
): Promise<KvProcess> {
  const json = JSON.stringify({ ...setup, examples });
  switch (examples[0]!.language) {
    case "js":
      return startLibraries("matrix/clients.mjs", json, ...setup.hosts);
    case "python":
      return new KvProcess([`${PROGRAMS}/clients.py`, json], { program: CURRENT_PYTHON });
    case "ruby":
      return new KvProcess([`${PROGRAMS}/clients.rb`, json], { program: "ruby" });
    default:
      return new KvProcess([json], { program: await buildGo(directory, examples) });
  }
}

/** With TLS its own port has TLS too, unlike that of `Peers.startProxy`. */
function startProxy(peers: Peers): KvProcess {
  if (peers.tls === undefined) return peers.startProxy();
  const flags = ["--listen", `${peers.addresses[0]}:`, "--addr", peers.addresses.join(), "--tls", peers.tls];
  return new KvProcess(["redis", ...flags]);
}

/** Closes a machine's client connections, as it does itself when a failover is slow. */
async function closeClients(host: string, { password, caFile }: Setup): Promise<void> {
  const address = `${host}:${REDIS_PORT}`;
  const to = caFile === undefined ? address : { address, ca: Deno.readTextFileSync(caFile) };
  await settles("it closes its clients", async () => {
    assertMatch(await redisReplies(to, `AUTH "${password}"`, "CLIENT KILL TYPE normal"), /^\+OK :\d+$/);
  });
}

for (const tls of [false, true]) {
  Deno.test(
    `clients: each example of the manual outlives a hung and a killed primary, ${
      tls ? "with" : "without"
    } TLS`,
    needs("zookeeper", "python-clients", "redis-rb", "redigo"),
    async (t) => {
      const examples = examplesOf(tls);
      assertEquals(examples.map(({ name }) => name).sort(), promisedExamples().sort());
      await using stack = new AsyncDisposableStack();
      const directory = stack.use(await TempDirectory.make()).path;
      const peers = stack.use(await Peers.prepare(loopbackPlaces(), { directory, tls, flags: FLAGS }));
      await peers.start();
      const proxy = splitAddress(await stack.use(startProxy(peers)).ready("redis"));
      const { addresses: hosts, password } = peers;
      const setup = { hosts, ...proxy, password, caFile: peers.tls && `${peers.tls}/ca.crt` };
      const workloads = new Map<string, KvProcess>();
      for (const group of Map.groupBy(examples, ({ language }) => language).values()) {
        const program = stack.adopt(await startProgram(directory, setup, group), (each) => each.kill());
        for (const { name } of group) workloads.set(name, program);
      }
      const programs = new Set(workloads.values());
      const progress = () =>
        allProgress(workloads, ROUNDS).catch((cause) => {
          throw new Error([...programs].map(({ err }) => err.slice(-1500)).join("\n"), { cause });
        });
      const primary = async () => peers.owners(await peers.whole())[0]!;

      await progress();
      const hung = await primary();
      hung.process.signal("SIGSTOP");
      await Promise.all(
        peers.machines.filter((each) => each !== hung).map(({ place }) => closeClients(place.address, setup)),
      );
      await progress();
      hung.process.signal("SIGCONT");
      await (await primary()).kill();
      await progress();

      for (const program of programs) program.signal("SIGTERM");
      for (const [name, program] of workloads) await t.step(name, () => assertSucceeds(name, program));
    },
  );
}
