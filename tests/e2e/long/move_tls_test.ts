/** The manual's move to another layout, from three machines with TLS and a password. The clients keep their address. */

import { assertEquals, assertNotMatch } from "@std/assert";
import { eventually, KvProcess, runKv, TempDirectory } from "../harness/process.ts";
import { ownHost, ServerMachine } from "../harness/servers.ts";
import { redisReplies } from "../redis/inline.ts";
import { needs } from "../../runner/tools.ts";

const OLD = [1, 2, 3].map(ownHost);
const NEW = ownHost(4);
const PASSWORD = crypto.randomUUID();

Deno.test("a client writes through a move, with one address and one login", needs("zookeeper"), async () => {
  await using stack = new AsyncDisposableStack();
  const { path } = stack.use(await TempDirectory.make());
  for (const words of [["ca"], ["node", ...OLD, NEW]]) await runKv(["cert", ...words], { cwd: path });
  const tls = ["--tls", `${path}/certs/node`];
  const caFile = `${path}/certs/ca.crt`;
  const start = (host: string, ...flags: string[]) =>
    stack.use(
      new ServerMachine([
        ...tls,
        "--requirepass",
        PASSWORD,
        "--bind",
        host,
        "--dir",
        `${path}/${host}`,
        ...flags,
      ]),
    );
  const old = OLD.map((host) => start(host, "--peers", OLD.join()));
  const target = start(NEW, "--shards", "6", "--addr", `${NEW}:9666`);
  await Promise.all([...old, target].map(({ process }) => process.ready("redis")));
  const port = { address: `${OLD[0]}:6379`, ca: Deno.readTextFileSync(caFile) };
  const succeeds = async (login: string, command: string) =>
    await redisReplies(port, `AUTH ${login}`, command).catch(String) === "+OK +OK";
  await eventually("the user exists", () => succeeds(PASSWORD, "ACL SETUSER app on >hush ~app:* +@all"));

  const acknowledged: string[] = [];
  async function write(): Promise<boolean> {
    const key = `app:${crypto.randomUUID()}`;
    return await succeeds("app hush", `SET ${key} 1`) && acknowledged.push(key) > 0;
  }
  await eventually("the old cluster takes a write", write);
  const url = `rediss://:${PASSWORD}@${NEW}`;
  const flags = [
    "--follow",
    "--final",
    "--pause-max",
    "10s",
    "--target-ca",
    caFile,
    "--addr",
    OLD.join(),
    ...tls,
  ];
  const move = stack.use(new KvProcess(["export", url, ...flags]));
  await eventually("the export ends", () => write().then(() => move.hasEnded));
  assertEquals(await move.ended(), 0, move.err);
  assertNotMatch(move.err, /warning: the user/);

  await Promise.all(old.map(({ process }) => process.kill()));
  await stack.use(new KvProcess(["redis", "--listen", port.address, "--addr", NEW, ...tls])).ready("redis");
  await eventually("the new cluster takes a write", write);
  assertEquals(
    await redisReplies(port, `AUTH ${PASSWORD}`, `EXISTS ${acknowledged.join(" ")}`),
    `+OK :${acknowledged.length}`,
  );
});
