/** Three hosts with two servers each, started by the command line of `kv-server@.service`. */

import { assertEquals, assertMatch } from "@std/assert";
import { unitCommand } from "../harness/deployment.ts";
import { KvProcess, runKv, settles, TempDirectory } from "../harness/process.ts";
import { ownHost } from "../harness/servers.ts";
import { redisReplies } from "../redis/inline.ts";
import { needs } from "../../runner/tools.ts";

const NUMBERS = [0, 1];
const LOOK_EVERY_MS = 2000;

Deno.test(
  "units: several servers share each host, and the cluster survives the loss of one",
  needs("zookeeper"),
  async () => {
    await using directory = await TempDirectory.make();
    await using running = new AsyncDisposableStack();
    const hosts = [1, 2, 3].map(ownHost);
    const peers = hosts.flatMap((host) => NUMBERS.map((number) => `${host}:638${number}`));
    const start = (host: string, number: number) => {
      const root = `${directory.path}/${host}`;
      Deno.mkdirSync(`${root}/var/lib/kv/${number}`, { recursive: true });
      const variables = { KV_BIND: host, KV_MEMORY: "1GiB", KV_ARGS: `--peers ${peers} --shards 6` };
      return running.use(new KvProcess(unitCommand(`kv-server@${number}`, root, variables).slice(1)));
    };
    const servers = hosts.map((host) => NUMBERS.map((number) => start(host, number)));
    for (const server of servers.flat()) await server.ready("redis");
    const kv = async (...args: string[]) => (await runKv([...args, "--addr", `${hosts[2]}:9667`])).out;
    const keys = Array.from({ length: 30 }, (_, i) => `key${i}`);
    const ask = (command: string) => redisReplies(peers.at(-1)!, command);
    await settles("the first host may stop", async () => {
      assertMatch(await kv("status"), /^verdict: healthy/);
      assertEquals(await ask(`MSET ${keys.map((key) => `${key} 1`).join(" ")}`), "+OK");
      assertEquals(await kv("admin", "can-stop", hosts[0]!), `yes: ${hosts[0]} may stop\n`);
    }, LOOK_EVERY_MS);

    await Promise.all(servers[0]!.map((server) => server.kill()));
    await settles("the other hosts serve all keys", async () => {
      assertEquals(await ask(`EXISTS ${keys.join(" ")}`), `:${keys.length}`);
      assertEquals(await ask(`MSET ${keys.map((key) => `new-${key} 1`).join(" ")}`), "+OK");
      assertMatch(await kv("admin", "can-stop", hosts[1]!), /^no: /);
    }, LOOK_EVERY_MS);
  },
);
