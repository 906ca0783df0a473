/** `kv entrypoint`, with which the container image starts. It is part of the start scripts, so a compiled kv lacks it. */

import { assertEquals } from "@std/assert";
import { assertInForeground } from "./harness/foreground.ts";
import { freePort } from "./harness/ports.ts";
import { KvProcess, TempDirectory } from "./harness/process.ts";
import { needs } from "../runner/tools.ts";

for (const [command, ...more] of [["redis-server", "--addr", "127.0.0.1:"], ["server"]] as const) {
  Deno.test(`entrypoint: daemonize leaves ${command} in the foreground`, needs("start-script"), async () => {
    await using directory = await TempDirectory.make();
    const conf = `${directory.path}/redis.conf`;
    Deno.writeTextFileSync(conf, "daemonize yes\n");
    const port = `${freePort()}`;
    const flags = ["--dir", directory.path, "--port", port, "--bind", "127.0.0.1"];
    await using server = new KvProcess(["entrypoint", command, conf, ...more, ...flags]);
    await assertInForeground(server, `127.0.0.1:${port}`);
  });
}

Deno.test(
  "entrypoint: the image's default command opens the console only with a password",
  needs("start-script"),
  async () => {
    await using directory = await TempDirectory.make();
    const scripts = `${import.meta.dirname}/../../scripts/container`;
    const words = JSON.parse(/^CMD (.*)$/m.exec(Deno.readTextFileSync(`${scripts}/Containerfile`))![1]!);
    const commandWith = (password: string, tls = "") => {
      const env = { KV_SELF: "echo", KV_REDIS_PASSWORD: password, KV_TLS: tls };
      const options = { args: [`${scripts}/entrypoint.sh`, ...words], cwd: directory.path, env };
      return new TextDecoder().decode(new Deno.Command("sh", options).outputSync().stdout).trim();
    };
    assertEquals(commandWith(""), "server --foreground --http 127.0.0.1:9780");
    assertEquals(commandWith("secret"), "server --foreground --http [::]:9780");
    assertEquals(commandWith("", "/tls"), "server --foreground --http [::]:9780");
    Deno.mkdirSync(`${directory.path}/kv-data`);
    for (const command of [commandWith(""), commandWith(" \n"), commandWith("", "off")]) {
      assertEquals(command, "up --redis 127.0.0.1:6379 --http 127.0.0.1:9780 --insecure");
    }
  },
);
