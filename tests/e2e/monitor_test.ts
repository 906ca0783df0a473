/** The HTTP port: metrics, health checks, and the page as a browser shows it. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { eventually, KvProcess, runKv, TempDirectory } from "./harness/process.ts";

const PROJECT = `${import.meta.dirname}/../../`;

/** Undefined: the program is not installed. */
async function output(program: string, args: string[], input = ""): Promise<string | undefined> {
  try {
    const child = new Deno.Command(program, { args, stdin: "piped", stdout: "piped", stderr: "piped" })
      .spawn();
    const writer = child.stdin.getWriter();
    await writer.write(new TextEncoder().encode(input));
    await writer.close();
    const { success, stdout, stderr } = await child.output();
    const text = new TextDecoder().decode(stdout);
    assert(success, `${program} ${args.join(" ")}\n${text}${new TextDecoder().decode(stderr)}`);
    return text;
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return undefined;
    throw error;
  }
}

const hasChromium = await output("chromium", ["--version"]) !== undefined;
const hasPromtool = await output("promtool", ["--version"]) !== undefined;

/** The page as it is after two seconds of its own time. */
async function rendered(url: string): Promise<string> {
  const flags = ["--headless", "--no-sandbox", "--disable-gpu", "--virtual-time-budget=2000", "--dump-dom"];
  return (await output("chromium", [...flags, url]))!;
}

async function withCluster(
  flags: string[],
  test: (url: string, addr: string, directory: string) => Promise<void>,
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
  await test(url!, addr, directory.path);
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

Deno.test("HTTP: health, metrics, and the status page", async (t) => {
  await withCluster([], async (url, addr) => {
    assertEquals(await fetched(`${url}livez`), [200, "ok\n"]);
    assertEquals(await fetched(`${url}readyz`), [200, "ready\n"]);
    assertEquals((await fetched(`${url}other`))[0], 404);
    assertEquals((await runKv(["put", "a", "1", "--addr", addr])).code, 0);
    const [, metrics] = await fetched(`${url}metrics`);
    assertMatch(metrics, /^kv_operations_total\{server="\S+",operation="put",outcome="created"\} 1$/m);
    assertMatch(metrics, /^kv_cluster_slots\{server="\S+",state="served"\} 137$/m);
    await t.step({
      name: "Prometheus reads the metrics, and the dashboard asks for no others",
      ignore: !hasPromtool,
      fn: async () => {
        await output("promtool", ["check", "metrics"], metrics);
        await output("promtool", ["test", "rules", `${PROJECT}scripts/monitoring/alerts_test.yaml`]);
        const files = ["alerts.yaml", "dashboard.json"].map((name) => `${PROJECT}scripts/monitoring/${name}`);
        const asked = files.flatMap((file) => Deno.readTextFileSync(file).match(/\bkv_[a-z_]+/g)!);
        const known = new Set(metrics.match(/\bkv_[a-z_]+/g));
        known.add("kv_certificate_expires_seconds").add("kv_backup_last_success_seconds");
        assertEquals(asked.filter((name) => !known.has(name)), []);
        // A fixed window is empty if Prometheus scrapes less often.
        assertEquals(Deno.readTextFileSync(files[1]!).match(/\[\d+\w\]/g), null);
      },
    });
    await t.step({
      name: "the page of a healthy cluster, and of a broken one",
      ignore: !hasChromium,
      fn: async () => {
        await eventually("the cluster is healthy", async () => {
          const { verdict } = JSON.parse((await fetched(`${url}cluster.json`))[1]);
          return verdict.state === "healthy" || undefined;
        });
        assertMatch(
          await rendered(url),
          /<h1 role="status">Healthy<\/h1>[^]*137<\/text>[^]*slots, all served/,
        );
        await checkBroken(url);
      },
    });
  });
});

/** The same cluster, as it would look without one of its data nodes, and with a transfer in progress. */
async function checkBroken(url: string): Promise<void> {
  const [, page] = await fetched(url);
  const cluster = JSON.parse((await fetched(`${url}cluster.json`))[1]);
  const [lost, other] = cluster.servers.filter(({ label }: { label?: number }) => label !== undefined);
  lost.reply = undefined;
  const transfer = { slots: 3, bytesSent: 1e6, bytesLeft: 3e6, bytesPerSecond: 1e5 };
  other.reply.followers[0].transfer = transfer;
  cluster.verdict = {
    state: "unavailable",
    problems: [{ what: "slots <0..34>", todo: "start it with kv data" }],
  };
  await using server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen: () => {} }, (request) => {
    const isPage = new URL(request.url).pathname === "/";
    return new Response(isPage ? page : JSON.stringify(cluster), {
      headers: { "content-type": isPage ? "text/html" : "application/json" },
    });
  });
  const shown = await rendered(`http://127.0.0.1:${server.addr.port}/`);
  assertMatch(shown, /Some keys are unavailable<\/h1>/);
  assertMatch(shown, /slots &lt;0..34&gt;[^]*<code>kv data<\/code>/);
  assertMatch(shown, /of 137 slots unavailable[^]*unreachable[^]*transferring 3 slots to \S+, 30 s left/);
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
    assertEquals([await status("readyz"), await status("metrics"), await status("")], [200, 401, 401]);
    const { out, err } = await runKv(["user", "add", "watcher", "--token", "--addr", addr, "--tls", tls]);
    const token = /KV_TOKEN=(\S+)/.exec(out)?.[1];
    assert(token !== undefined, err);
    await eventually(
      "all servers know the user",
      async () => await status("metrics", `Bearer ${token}`) === 200 || undefined,
    );
    assertEquals(await status("", `Basic ${btoa(`anybody:${token}`)}`), 200);
    assertEquals(await status("cluster.json", "Bearer guess"), 401);
    // A user with only a certificate has no token, and an empty token must not match that.
    assertEquals((await runKv(["user", "add", "alice", "--addr", addr, "--tls", tls])).code, 0);
    assertEquals(await status("cluster.json", `Basic ${btoa("alice:")}`), 401);
  });
});
