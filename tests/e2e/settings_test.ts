/** `kv config` on real servers, and what a server does with the names of a pod. */

import { assertEquals, assertMatch, assertNotMatch, assertStringIncludes } from "@std/assert";
import { X509Certificate } from "node:crypto";
import { loopbackPlaces, Peers } from "./harness/peers.ts";
import { freePort } from "./harness/ports.ts";
import { runKv, TempDirectory } from "./harness/process.ts";
import { ownHost } from "./harness/servers.ts";
import { needs } from "../runner/tools.ts";

const IN_POD = ["env", "KV_POD=kv-3", "KV_POD_NAMESPACE=shop", "KV_HELM_RELEASE=my"];

Deno.test(
  "config: shows each machine's settings, and the status warns of a difference",
  needs("zookeeper"),
  async () => {
    await using directory = await TempDirectory.make();
    await using peers = await Peers.prepare(loopbackPlaces(), { directory: directory.path, via: IN_POD });
    const [a, b, c] = peers.addresses.map((host) => `${host}:9666`);
    peers.machines[2]!.moreFlags = ["--stragglers", "stay", "--zone", "far"];
    await peers.start();

    const { out, code } = await peers.kv("config");
    const rows = out.split("\n").map((line) => line.split(/ {2,}/).join("|"));
    assertEquals(rows.filter((row) => /^(stragglers|zone|minInSync|zk)\|/.test(row)), [
      `zone|host|${a}, ${b}`,
      `zone|far|${c}`,
      "minInSync|2|all",
      `stragglers|step-aside|${a}, ${b} (must match)`,
      `stragglers|stay|${c} (must match)`,
    ]);
    assertEquals([code, out.includes(peers.password)], [0, false]);
    const status = (await peers.kv("status")).out;
    assertStringIncludes(
      status,
      `stragglers differs between the servers: step-aside at ${a} and ${b}; stay at ${c}.`,
    );
    assertNotMatch(status, /setting zone/);
    assertMatch((await peers.kv("config", "straglers")).err, /no setting "straglers".*stragglers/);

    await peers.machines[2]!.kill();
    const json = await peers.kv("config", "heal-after-ms", "--output", "json");
    const documents = json.out.trimEnd().split("\n").map((line) => JSON.parse(line));
    assertEquals(documents.map(({ address, settings, error }) => [address, settings, error?.code]), [
      [a, { healAfterMs: "60000" }, undefined],
      [b, { healAfterMs: "60000" }, undefined],
      [c, undefined, "unreachable"],
    ]);
    assertEquals(json.code, 3);
    assertMatch((await peers.kv("status")).out, /kubectl -n shop describe pod/);
  },
);

Deno.test("pods: one that kubectl scale has added names helm", async () => {
  await using directory = await TempDirectory.make();
  const flags = ["--port", `${freePort()}`, "--bind", ownHost(4), "--peers", [1, 2, 3].map(ownHost).join()];
  const { err } = await runKv(["server", ...flags], { cwd: directory.path, via: IN_POD });
  assertStringIncludes(err, "helm upgrade my CHART -n shop --reuse-values --set replicas=N");
});

Deno.test("pods: kv cert node takes a wildcard for their names", async () => {
  await using directory = await TempDirectory.make();
  const cert = (...words: string[]) => runKv(["cert", ...words], { cwd: directory.path });
  await cert("ca");
  for (const wrong of ["*", "*.local", "a.*.b.c", "kv-*.b.c"]) {
    assertEquals((await cert("node", wrong)).code, 2, wrong);
  }
  assertEquals((await cert("node", "*.kv-peers.shop.svc")).code, 0);
  const { subjectAltName } = new X509Certificate(Deno.readFileSync(`${directory.path}/certs/node/tls.crt`));
  assertStringIncludes(subjectAltName!, "DNS:*.kv-peers.shop.svc");
});
