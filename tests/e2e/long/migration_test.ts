/** The steps of the manual's pages on migration and rollback, under BullMQ and counters, while the copying processes and nodes are killed. */

import { assertEquals, assertMatch } from "@std/assert";
import { freePort } from "../harness/ports.ts";
import { eventually, KvProcess, runKv, TempDirectory } from "../harness/process.ts";
import { ServerMachine } from "../harness/servers.ts";
import { startStage } from "../redis/failovers.ts";
import { redisReplies } from "../redis/inline.ts";
import { redisCli, startLibraries } from "../redis/programs.ts";
import { needs } from "../../runner/tools.ts";

const at = (port: string | number) => `127.0.0.1:${port}`;
const compare = (addr: string, port: string) => runKv(["compare", `redis://${at(port)}`, "--addr", addr]);

interface Move {
  /** The Redis port that the application uses meanwhile. */
  readonly from: string;
  readonly command: "import" | "export";
  /** The command's cluster, and the port of its URL. */
  readonly addr: string;
  readonly port: string;
  killNode(): Promise<void>;
  /** After the writers have stopped. */
  finish(copy: KvProcess): unknown;
}

/** Resolves with what the application has printed. */
async function move({ from, command, addr, port, killNode, finish }: Move): Promise<string> {
  await using application = startLibraries("moving.mjs", from);
  await using stack = new AsyncDisposableStack();
  const work = () => application.lines(/^ran /, (application.out.match(/^ran /gm)?.length ?? 0) + 7);
  const startCopy = async () => {
    const copy = stack.use(
      new KvProcess([command, `redis://${at(port)}`, "--addr", addr, "--follow", "--replace"]),
    );
    await copy.errorLine(/^following |keys were copied/);
    await work();
    return copy;
  };
  await work();
  await (await startCopy()).kill();
  const copy = await startCopy();
  await killNode();
  await work();
  application.signal("SIGTERM");
  assertEquals(await application.ended(), 0, application.err);
  await finish(copy);
  assertEquals(await copy.ended(), 0, copy.err);
  assertMatch((await compare(addr, port)).out, /^all \d{3,} keys are equal/);
  return application.out;
}

Deno.test(
  "from Redis to kv server, on to a sharded cluster, and back",
  needs("redis", "zookeeper"),
  async () => {
    await using stack = new AsyncDisposableStack();
    const redis = `${freePort()}`;
    const standalone = `${freePort()}`;
    const node = at(freePort());
    const flags = async (
      port: string,
    ) => ["--bind", "127.0.0.1", "--port", port, "--dir", stack.use(await TempDirectory.make()).path];
    await stack.use(
      new KvProcess([...await flags(redis), "--repl-diskless-sync-delay", "0"], { program: "redis-server" }),
    ).line(/Ready to accept/);
    const server = stack.use(new ServerMachine([...await flags(standalone), "--addr", node]));
    await server.process.ready("redis");
    let printed = await move({
      from: redis,
      command: "import",
      addr: node,
      port: redis,
      async killNode() {
        await server.process.kill();
        server.start();
        await server.process.ready("redis");
      },
      async finish() {
        await redisCli(["-p", redis], "PUBLISH kv-switch now\nWAIT 1 0\n");
        assertEquals(await server.ask("REPLICAOF NO ONE"), "+OK");
      },
    });

    const { cluster, port: sharded } = await startStage(stack);
    const masters = cluster.masterAddresses.join();
    const leaving = {
      command: "export",
      async killNode() {
        await cluster.dataNodes[0]!.process.kill();
        await cluster.restart(cluster.dataNodes[0]!);
      },
      async finish(copy: KvProcess) {
        await eventually("the two are equal", () => /^equal.*\n(?!.)/m.test(copy.out));
        copy.signal("SIGTERM");
      },
    } as const;
    printed += await move({ ...leaving, from: standalone, addr: node, port: sharded });
    await server.stop();
    printed += await move({ ...leaving, from: sharded, addr: masters, port: redis });

    await redisReplies(at(sharded), "INCR runs");
    const planted = await compare(masters, redis);
    assertMatch(`${planted.code} ${planted.out}`, /^1 runs: .*\n1 of \d+ keys differ/);

    const last = stack.use(startLibraries("moving.mjs", redis, "last"));
    assertEquals(await last.ended(), 0, last.err);
    const [added, ran] = [/(?<=^added ).*/gm, /(?<=^ran ).*/gm].map((line) =>
      (printed + last.out).match(line)!.sort()
    );
    assertEquals(ran, added);
    assertEquals(
      await redisReplies(at(redis), "INCRBY added 0", "INCRBY runs 0", 'HLEN "runs by job"'),
      Array(3).fill(`:${added!.length}`).join(" "),
    );
  },
);
