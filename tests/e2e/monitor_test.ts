/** The HTTP port: metrics, health checks, and who gets keys. console_test.ts has the page in a browser. */

import { once } from "node:events";
import http from "node:http";
import { text } from "node:stream/consumers";
import { assert, assertEquals, assertMatch } from "@std/assert";
import type { History } from "../../core/console/api.ts";
import { freePort } from "./harness/ports.ts";
import { eventually, KvProcess, runKv, settles, TempDirectory } from "./harness/process.ts";
import { needs } from "../runner/tools.ts";
import { redisReplies } from "./redis/inline.ts";

const PROJECT = `${import.meta.dirname}/../../`;

async function output(program: string, args: string[], input = ""): Promise<string> {
  const child = new Deno.Command(program, { args, stdin: "piped", stdout: "piped", stderr: "piped" })
    .spawn();
  const writer = child.stdin.getWriter();
  await writer.write(new TextEncoder().encode(input));
  await writer.close();
  const { success, stdout, stderr } = await child.output();
  const printed = new TextDecoder().decode(stdout);
  assert(success, `${program} ${args.join(" ")}\n${printed}${new TextDecoder().decode(stderr)}`);
  return printed;
}

async function withCluster(
  flags: string[],
  test: (url: string, addr: string, directory: string, redis: string) => Promise<void>,
) {
  await using directory = await TempDirectory.make();
  const args = [
    "up",
    "--addr",
    "127.0.0.1:",
    "--http",
    "127.0.0.1:",
    "--dir",
    `${directory.path}/cluster`,
    ...flags,
  ];
  await using up = new KvProcess(args);
  const addr = await up.ready("master");
  await up.errorLine(/^kv is ready/);
  const [, url] = await up.errorLine(/^the cluster on a page: (\S+)$/);
  await test(url!, addr, directory.path, await up.ready("redis"));
  up.signal("SIGTERM");
  assertEquals(await up.ended(), 0, up.err);
}

async function fetched(
  url: string,
  headers: Record<string, string> = {},
): Promise<[status: number, text: string]> {
  const response = await fetch(url, { headers });
  return [response.status, await response.text()];
}

Deno.test("HTTP: health, metrics, and the console's data", async (t) => {
  await withCluster([], async (url, addr, _, redis) => {
    assertEquals(await fetched(`${url}livez`), [200, "ok\n"]);
    await eventually("all servers are ready", async () => (await fetched(`${url}readyz`))[1] === "ready\n");
    assertEquals((await fetched(`${url}other`))[0], 404);
    assertEquals((await runKv(["put", "a", "1", "--addr", addr])).code, 0);
    assertMatch(await redisReplies(redis, "INCR a b", "PING"), /^-ERR .* \+PONG$/);
    // The master learns what is served from its periodic probes.
    const metrics = await eventually("the master counts all slots as served", async () => {
      const [, all] = await fetched(`${url}metrics`);
      const isServed = /^kv_cluster_slots\{server="\S+",state="served"\} 137$/m.test(all);
      return isServed && all.includes('kv_cluster_verdict{state="healthy"} 1') ? all : undefined;
    });
    assertMatch(metrics, /^kv_operations_total\{server="\S+",operation="put",outcome="created"\} 1$/m);
    await t.step({
      name: "Prometheus reads the metrics, and the dashboard asks for no others",
      ...needs("promtool"),
      fn: async () => {
        await output("promtool", ["check", "metrics"], metrics);
        await output("promtool", ["test", "rules", `${PROJECT}scripts/monitoring/alerts_test.yaml`]);
        const files = ["alerts.yaml", "dashboard.json"].map((name) => `${PROJECT}scripts/monitoring/${name}`);
        const asked = files.flatMap((file) => Deno.readTextFileSync(file).match(/\b(kv|process)_[a-z_]+/g)!);
        const known = new Set(metrics.match(/\b(kv|process)_[a-z_]+/g));
        known.add("kv_certificate_expires_seconds").add("kv_backup_last_success_seconds").add(
          "kv_cluster_voters",
        );
        // This cluster has no archive. tests/e2e/archiver_test.ts checks those names.
        assertEquals(asked.filter((name) => !known.has(name) && !name.startsWith("kv_archive_")), []);
        // A fixed window is empty if Prometheus scrapes less often.
        assertEquals(Deno.readTextFileSync(files[1]!).match(/\[\d+\w\]/g), null);
      },
    });
    await t.step("the status, and the console's past", async () => {
      const json = async (path: string) => JSON.parse((await fetched(url + path))[1]);
      const { servers, ring } = await eventually("the cluster is healthy", async () => {
        const cluster = await json("cluster.json");
        return cluster.verdict.state === "healthy" && cluster;
      });
      assertEquals([servers.length, ring.users, servers.at(-1).reply.traffic.reads.length], [6, [], 60]);
      const { connect } = await json("console/overview.json");
      assertMatch(connect[0].text, /^redis-cli -h 127\.0\.0\.1 -p \d+$/);
      await eventually("the put is in the history", async () => {
        const { nodes }: History = await json("console/history.json");
        return nodes.some(({ columns }) => columns.writes.some(Boolean) && columns.p50Ms.some(Boolean));
      });
    });
    await t.step("keys are only for the server's own host and page", async () => {
      // The console gives a slow cluster only a few seconds.
      await settles("the port answers as it should", () => checkOwnHost(url));
    });
  });
});

async function checkOwnHost(url: string): Promise<void> {
  // Unlike fetch, this sends any Host header and path.
  const status = async (path: string, headers: Record<string, string> = {}, method = "GET") => {
    const request = http.request(url, { path, headers, method, agent: false }).end();
    const [response] = await once(request, "response") as [http.IncomingMessage];
    assertMatch(String(response.headers["content-security-policy"]), /^default-src 'none'/);
    assertEquals(
      (await text(response)).includes(btoa("a")),
      response.statusCode === 200 && path.includes("key"),
    );
    return response.statusCode;
  };
  for (const path of ["/console/keys.json", "/console/key.json?key=a"]) {
    assertEquals([await status(path), await status(path, { host: "localhost:1" })], [200, 200]);
    assertEquals(await status(path, { host: "rebound.test" }), 403);
    assertEquals(await status(`//localhost${path}`, { host: "rebound.test" }), 403);
    assertEquals(await status(path, { origin: "http://other.test" }), 403);
    assertEquals(await status(path, {}, "POST"), 405);
  }
  assertEquals(await status("/readyz", { host: "balancer.test" }), 200);
  const longest = "%ff".repeat(4096);
  assertEquals((await fetched(`${url}console/keys.json?prefix=${longest}&from=${longest}`))[0], 200);
  for (const query of ["key=a&db=65536", "key=a&db=-1", "db=0"]) {
    assertEquals(await status(`/console/key.json?${query}`), 400, query);
  }
}

Deno.test("HTTP: with TLS everything but the health checks needs a token", async () => {
  await withCluster(["--tls"], async (url, addr, directory) => {
    const tls = `${directory}/cluster/certs/node`;
    const caCerts = [await Deno.readTextFile(`${tls}/ca.crt`)];
    using client = Deno.createHttpClient({ caCerts });
    const status = async (path: string, authorization = "") => {
      const response = await fetch(`${url}${path}`, { client, headers: { authorization } });
      await response.body?.cancel();
      return response.status;
    };
    assertMatch(url, /^https:/);
    await eventually("all servers are ready", async () => await status("readyz") === 200);
    assertEquals([await status("metrics"), await status("")], [401, 401]);
    const { out, err } = await runKv(["user", "add", "watcher", "--token", "--addr", addr, "--tls", tls]);
    const token = /KV_TOKEN=(\S+)/.exec(out)?.[1];
    assert(token !== undefined, err);
    await eventually(
      "all servers know the user",
      async () => await status("metrics", `Bearer ${token}`) === 200 || undefined,
    );
    assertEquals(await status("", `Basic ${btoa(`anybody:${token}`)}`), 200);
    assertEquals(await status("cluster.json", "Bearer guess"), 401);
    assertEquals(await status("console/keys.json"), 401);
    await eventually(
      "a user without rights gets no keys",
      async () => await status("console/keys.json", `Bearer ${token}`) === 403,
    );
    // A user with only a certificate has no token, and an empty token must not match that.
    assertEquals((await runKv(["user", "add", "alice", "--addr", addr, "--tls", tls])).code, 0);
    assertEquals(await status("cluster.json", `Basic ${btoa("alice:")}`), 401);
  });
});

Deno.test("kv redis: PING and INFO fail while its server hangs, and /livez does not", async () => {
  await using directory = await TempDirectory.make();
  const addr = `127.0.0.1:${freePort()}`;
  const httpAddress = `127.0.0.1:${freePort()}`;
  const serverFlags = ["--port", `${freePort()}`, "--addr", addr, "--dir", directory.path];
  await using server = new KvProcess(["server", ...serverFlags]);
  await server.ready("redis");
  const flags = ["--listen", "127.0.0.1:", "--addr", addr, "--http", httpAddress, "--timeout-ms", "1000"];
  await using proxy = new KvProcess(["redis", ...flags]);
  const redis = await proxy.ready("redis");
  const works = () =>
    settles(
      "all passes",
      async () => assertEquals(await redisReplies(redis, "SET a 1", "PING"), "+OK +PONG"),
    );
  await works();

  server.signal("SIGSTOP");
  try {
    await settles("PING fails", async () => assertMatch(await redisReplies(redis, "PING"), /^-TRYAGAIN/));
    assertMatch(await redisReplies(redis, "INFO server"), /^-TRYAGAIN/);
    assertEquals(await fetched(`http://${httpAddress}/livez`), [200, "ok\n"]);
  } finally {
    server.signal("SIGCONT");
  }
  await works();
});
