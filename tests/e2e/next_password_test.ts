/** Three servers that run as the chart's pods do, after an edit of their password's Secret. */

import { assertEquals } from "@std/assert";
import { needs } from "../runner/tools.ts";
import { freePort } from "./harness/ports.ts";
import { TempDirectory } from "./harness/process.ts";
import { ownHost, ServerMachine } from "./harness/servers.ts";

Deno.test(
  "next password: a pod that a scale-up adds joins with it",
  needs("zookeeper"),
  async () => {
    await using stack = new AsyncDisposableStack();
    const { path } = stack.use(await TempDirectory.make());
    const file = `${path}/next`;
    const port = freePort();
    const pod = (n: number, replicas: number) => {
      const peers = Array.from({ length: replicas }, (_, i) => `${ownHost(i + 1)}:${port}`).join();
      const directory = Deno.makeTempDirSync({ dir: path });
      const flags = ["--bind", ownHost(n), "--port", `${port}`, "--dir", directory, "--peers", peers];
      const variables = [
        `KV_REDIS_PASSWORD=${Deno.readTextFileSync(file)}`,
        `KV_NEXT_PASSWORD_FILE=${file}`,
        `KV_POD=kv-${n}`,
      ];
      return stack.use(new ServerMachine(flags, { via: ["env", ...variables] }));
    };
    Deno.writeTextFileSync(file, "old");
    await Promise.all([1, 2, 3].map((n) => pod(n, 3).process.ready("redis")));

    Deno.writeTextFileSync(file, "new\n");
    const added = pod(4, 4);
    await added.process.ready("redis");
    assertEquals(await added.ask("AUTH old", "AUTH new", "SET a 1"), "+OK +OK +OK");
  },
);
