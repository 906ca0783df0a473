/** Who does what at a real `kv server`: logins by certificate, the users' metrics, denials, and a structured log. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { once } from "node:events";
import tls from "node:tls";
import { needs } from "../runner/tools.ts";
import { OpenSsl } from "../unit/tls/openssl.ts";
import { freePort } from "./harness/ports.ts";
import { runKv, settles } from "./harness/process.ts";
import { ServerMachine } from "./harness/servers.ts";

/** Sends one command with this client certificate, and returns the start of the reply. */
async function askAs(ssl: OpenSsl, client: string, port: number, command: string): Promise<string> {
  const files = { cert: ssl.read(`${client}.crt`), key: ssl.read(`${client}.key`) };
  const socket = tls.connect({ host: "127.0.0.1", port, rejectUnauthorized: false, ...files });
  try {
    socket.on("end", () => socket.destroy(new Error("closed"))).write(`${command}\r\n`);
    return String((await once(socket, "data"))[0]).trim();
  } finally {
    socket.destroy();
  }
}

function certificates(): OpenSsl {
  const ssl = new OpenSsl();
  ssl.make("ca");
  for (const name of ["own", "shop", "retired", "nobody"]) {
    const extensions = `basicConstraints=CA:false\nsubjectAltName=URI:urn:${name}`;
    ssl.make(name, { by: "ca", subject: `/CN=${name}`, extensions });
  }
  // One URI, whose text looks like two.
  const extensions = "subjectAltName=@names\n[names]\nURI=urn:guest, URI:urn:nobody";
  ssl.make("guest", { by: "ca", subject: "/CN=guest/CN=shop", extensions });
  return ssl;
}

function flagsOf(ssl: OpenSsl, tlsPort: number, ...more: string[]): string[] {
  const words = `--bind 127.0.0.1 --port ${freePort()} --tls-port ${tlsPort} --tls-auth-clients-user CN ` +
    "--tls-cert-file own.crt --tls-key-file own.key --tls-ca-cert-file ca.crt " +
    "--user shop on ~shop:* +@all --user retired off ~* +@all --user urn:nobody on +@all";
  return ["--dir", ssl.path, ...more, ...words.split(" ")];
}

Deno.test("a team's server", needs("openssl"), async (t) => {
  using ssl = certificates();
  const port = freePort();
  const http = `127.0.0.1:${freePort()}`;
  const addr = `127.0.0.1:${freePort()}`;
  await using server = new ServerMachine(
    flagsOf(ssl, port, "--http", http, "--addr", addr, "--log-format", "json"),
  );
  await server.process.ready("redis");

  await t.step("a certificate logs in as the enabled user that it names", async () => {
    assertMatch(await askAs(ssl, "shop", port, "ACL WHOAMI"), /\nshop$/);
    assertEquals(await askAs(ssl, "shop", port, "SET shop:cart 1"), "+OK");
    assertMatch(await askAs(ssl, "shop", port, "GET payroll"), /^-NOPERM/);
    for (const name of ["retired", "nobody", "guest"]) {
      assertMatch(await askAs(ssl, name, port, "ACL WHOAMI"), /\ndefault$/);
    }
    await server.ask("CONFIG SET tls-auth-clients-user URI");
    assertMatch(await askAs(ssl, "nobody", port, "ACL WHOAMI"), /\nurn:nobody$/);
    assertMatch(await askAs(ssl, "guest", port, "ACL WHOAMI"), /\ndefault$/);
  });

  await t.step("a grant's denial is in ACL LOG", async () => {
    const { out } = await runKv(["user", "add", "ann", "--token", "--addr", addr]);
    assertEquals((await runKv(["user", "allow", "ann", "write", "ann:", "--addr", addr])).code, 0);
    assertMatch(await server.ask(`AUTH ann ${out.trim().split("=")[1]}`, "SET secret 1"), /NOPERM/);
    assertMatch(await server.ask("ACL LOG 1"), /reason \S+ key .*object \S+ secret .*username \S+ ann /);
  });

  await t.step("the metrics have each database's keys, and each user's commands and denials", async () => {
    await server.ask("SELECT 3", "MSET a 1 b 2");
    await settles("the metrics", async () => {
      const metrics = await (await fetch(`http://${http}/metrics`)).text();
      assertMatch(metrics, /^kv_database_keys\{.*db="3".*\} 2$/m);
      assertMatch(metrics, /^kv_redis_user_commands_total\{.*user="shop".*\} 2$/m);
      assertMatch(metrics, /^kv_redis_user_sent_bytes_total\{.*user="shop".*\} [1-9]/m);
      for (const user of ["shop", "ann"]) {
        assertMatch(metrics, new RegExp(`^kv_redis_user_denials_total\\{.*user="${user}".*\\} 1$`, "m"));
      }
    });
  });

  await t.step("every line of the log is JSON, until CONFIG SET asks for logfmt", async () => {
    const entries = server.process.err.trim().split("\n").map((line) => JSON.parse(line));
    assert(entries.some(({ level, message }) => level === "notice" && /one replica/.test(message)));
    await server.ask("CONFIG SET log-format logfmt");
    await server.stop();
    assertMatch(
      server.process.err,
      /^pid=\d+ role=server timestamp=\S+ level=notice message="shutting down/m,
    );
  });
});

Deno.test("a certificate also logs in where the cluster has TLS", needs("openssl"), async () => {
  using ssl = certificates();
  for (const kind of ["ca", "node"]) assertEquals((await runKv(["cert", kind], { cwd: ssl.path })).code, 0);
  const port = freePort();
  await using server = new ServerMachine(flagsOf(ssl, port, "--tls", `${ssl.path}/certs/node`));
  await server.process.ready("redis");
  assertEquals(await askAs(ssl, "shop", port, "SET shop:cart 1"), "+OK");
  assertMatch(await askAs(ssl, "shop", port, "GET payroll"), /^-NOPERM/);
  for (const name of ["retired", "nobody"]) assertMatch(await askAs(ssl, name, port, "GET a"), /^-NOAUTH/);
});
