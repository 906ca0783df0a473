/** Tools that are tests or scripts: the harness of the end-to-end tests, the figures of benchmarks, and the scripts. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import type { NodeRef } from "../../../core/ring/ring.ts";
import { SlotStatus, StatusReply } from "../../../proto/gen/kv/v1/kv.ts";
import { longest, outage, percentile } from "../../bench/failover/figures.ts";
import type { Sample } from "../../bench/failover/probes.ts";
import type { Scene } from "../../e2e/chaos/draw.ts";
import { drawFault } from "../../e2e/chaos/fault.ts";
import { type Target, TARGET_KINDS, type TargetKind } from "../../e2e/chaos/target.ts";
import type { Group } from "../../e2e/harness/cluster.ts";
import { lackIn } from "../../e2e/harness/health.ts";
import { Host, Network } from "../../e2e/harness/network.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { messageWith } from "../rpc/messages.ts";

const a: NodeRef = { id: "a", incarnation: 1 };
const b: NodeRef = { id: "b", incarnation: 3 };

function ring(isr: readonly NodeRef[]): Parameters<typeof lackIn>[0] {
  const slot = { owner: a, epoch: 1, isr, isrSeq: 1 };
  return { version: 7, slots: [slot, slot] };
}

function status(node: NodeRef, served: readonly number[] = [], ringVersion = 7): StatusReply {
  return messageWith(StatusReply, {
    node,
    ringVersion,
    slots: served.map((slot) => messageWith(SlotStatus, { slot, serving: true })),
  });
}

Deno.test("in sync: every slot is served, and its replicas belong to live processes", () => {
  const owner = status(a, [0, 1]);
  assertEquals(lackIn(ring([a]), [owner], 1), undefined);
  assertEquals(lackIn(ring([a, b]), [owner, status(b)], 2), undefined);
  assertMatch(lackIn(ring([a]), [owner, status(b)], 2)!, /slot 0 is held by 1 of 2/);
  assertMatch(lackIn(ring([a, b]), [owner, status({ ...b, incarnation: 4 })], 2)!, /held by 1 of 2/);
  assertMatch(lackIn(ring([a, b]), [status(b)], 1)!, /slot 0 is not served: its owner does not live/);
  assertMatch(lackIn(ring([a]), [status(a, [0])], 1)!, /slot 1 is not served/);
  assertMatch(lackIn(ring([a]), [status(a, [0, 1], 8)], 1)!, /there is 8/);
});

function target(kind: TargetKind, name: string): Target {
  const group: Group = kind === "zookeeper" ? kind : kind.endsWith("master") ? "masters" : "copies";
  const host = new Host(new Network("none"), name, "");
  const signal = () => {};
  const kill = () => Promise.resolve();
  const startAgain = () => {};
  return { kind, group, name, host, server: undefined, signal, kill, startAgain };
}

const KINDS = Object.keys(TARGET_KINDS) as TargetKind[];
const TARGETS = KINDS.flatMap((kind) => [target(kind, `${kind} 1`), target(kind, `${kind} 2`)]);

function scene(busy: readonly Group[], retired: string | undefined = "data 9", data = 3): Scene {
  return { targets: TARGETS, busy: new Set(busy), data, retired, leftMs: Infinity };
}

Deno.test("faults: the same seed draws the same faults, and all kinds occur", () => {
  const draws = (seed: string) => {
    const random = new SeededRandom(seed);
    return Array.from({ length: 400 }, () => drawFault(random, scene([]))!);
  };
  const descriptions = (seed: string) => draws(seed).map(({ description }) => description);
  assertEquals(descriptions("s"), descriptions("s"));
  // Joins, drains, returns, restarts and slowdowns are of data nodes alone.
  assertEquals(new Set(draws("s").map(({ kind }) => kind)).size, 5 * KINDS.length + 7);
});

Deno.test("faults: the cluster grows and shrinks within bounds, and only a node that has left returns", () => {
  const random = new SeededRandom("u");
  const kinds = (scene: Scene) => {
    const drawn = new Set(Array.from({ length: 400 }, () => drawFault(random, scene)!.kind));
    return ["join data", "return data", "drain data"].filter((kind) => drawn.has(kind));
  };
  assertEquals(kinds(scene([], "data 9", 2)), ["join data", "return data"]);
  assertEquals(kinds({ ...scene([]), retired: undefined }), ["join data", "drain data"]);
  assertEquals(kinds(scene([], "data 9", 4)), ["drain data"]);
});

Deno.test("faults: a long fault does not start shortly before the end", () => {
  const random = new SeededRandom("v");
  const kinds = Array.from({ length: 400 }, () => drawFault(random, { ...scene([]), leftMs: 10_000 })!.kind);
  assertEquals(kinds.filter((kind) => /^(old copy|restart all)/.test(kind)), []);
});

Deno.test("faults: a group that has not recovered is left alone, also as the other end of a partition", () => {
  const random = new SeededRandom("t");
  for (let i = 0; i < 400; i++) {
    const fault = drawFault(random, scene(["copies"]))!;
    assert(!fault.groups.has("copies"), fault.description);
    assert(!/data|standby/.test(fault.description), fault.description);
  }
  assertEquals(drawFault(random, scene(["copies", "masters", "zookeeper"])), undefined);
});

function sample(slot: number, endMs: number, error?: string): Sample {
  return { slot, write: true, startMs: endMs - 1, endMs, error };
}

Deno.test("an outage is the longest time without a success, on all slots together and on the worst", () => {
  const samples = [
    sample(1, 10),
    sample(2, 12),
    // Another node's slot does not count, nor does an error.
    sample(7, 300),
    sample(1, 400, "outcome unknown"),
    sample(2, 512),
    sample(1, 600),
    sample(2, 610),
  ];
  assertEquals(outage(samples, new Set([1, 2]), 11), {
    "first operation again": 500,
    "every slot again": 590,
  });
});

Deno.test("a gap that ended before the failure is not part of the outage", () => {
  const samples = [sample(1, 0), sample(1, 1000), sample(1, 1010), sample(1, 1040)];
  assertEquals(outage(samples, new Set([1]), 1020)["first operation again"], 30);
});

Deno.test("percentiles are values that were measured; the longest operation is taken from the window", () => {
  assertEquals([50, 90, 99, 100].map((percent) => percentile([3, 1, 2, 4], percent)), [2, 4, 4, 4]);
  assertEquals(percentile([5], 50), 5);
  const samples = [{ ...sample(1, 10), startMs: 0 }, { ...sample(1, 20), startMs: 15 }];
  assertEquals([longest(samples, 0), longest(samples, 10), longest(samples, 20)], [10, 5, 0]);
});

const SCRIPTS = `${import.meta.dirname}/../../../scripts`;

async function run(script: string, args: readonly string[], env: Record<string, string> = {}) {
  const command = new Deno.Command(`${SCRIPTS}/${script}`, { args: [...args], env, stdin: "null" });
  const { code, stdout, stderr } = await command.output();
  return { code, out: new TextDecoder().decode(stdout), err: new TextDecoder().decode(stderr) };
}

async function inDirectory(test: (directory: string) => Promise<void>): Promise<void> {
  const directory = await Deno.makeTempDir();
  try {
    await test(directory);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

Deno.test("scripts/kv: a library that cannot be fetched gives exit code 6, not the 1 of a missing key", () =>
  inDirectory(async (directory) => {
    let requests = 0;
    await using server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen: () => {} }, () => {
      requests++;
      return new Response(null, { status: 404 });
    });
    const address = `127.0.0.1:${server.addr.port}`;
    // The server is also the proxy, so no request leaves the machine, whichever registry Deno picks for a locked package.
    const urls = ["NPM_CONFIG_REGISTRY", "HTTP_PROXY", "HTTPS_PROXY", "http_proxy", "https_proxy"];
    const env = {
      ...Object.fromEntries(urls.map((name) => [name, `http://${address}/`])),
      NO_PROXY: "",
      no_proxy: "",
      DENO_DIR: directory,
      STATE_DIRECTORY: directory,
      KV_DENO: Deno.execPath(),
    };
    const { code, out, err } = await run("kv", ["master", "--addr", "127.0.0.1:", "--zk", address], env);
    assert(requests > 0, err);
    assertEquals([code, out], [6, ""], err);
    assertMatch(err, /^kv: .*npm/);
  }));

Deno.test("scripts/deno: KV_DENO must name a Deno that is new enough", () =>
  inDirectory(async (directory) => {
    const old = `${directory}/deno`;
    await Deno.writeTextFile(old, "#!/bin/sh\necho 2.8.3 /bin/true\n", { mode: 0o755 });
    for (const program of [old, "/bin/true", `${directory}/none`]) {
      const { code, err } = await run("deno", ["--version"], { KV_DENO: program });
      assertEquals(
        [code, err.includes(`KV_DENO is "${program}", which is no Deno 2.9 or newer`)],
        [6, true],
        err,
      );
    }
    assertEquals((await run("deno", ["--version"], { KV_DENO: Deno.execPath() })).code, 0);
  }));

Deno.test("scripts/kv: a newer Deno runs it without the flags that it lacks, and with all others", () =>
  inDirectory(async (directory) => {
    const newer = `${directory}/deno`;
    const script = `#!/bin/bash
[[ $1 != eval ]] || exec echo 2.99.0 "$0"
[[ $* != *--memory-reducer-delay-ms* && $* != *--unstable-lazy-dynamic-imports* ]] || exit 1
echo "$*" >"$0.arguments"
exec "${Deno.execPath()}" "$@"
`;
    await Deno.writeTextFile(newer, script, { mode: 0o755 });
    const { code, err } = await run("kv", ["version"], { KV_DENO: newer });
    assertEquals(code, 0, err);
    const used = await Deno.readTextFile(`${newer}.arguments`);
    assertMatch(
      used,
      /--max-semi-space-size=32 .*--gc-memory-reducer-start-delay-ms.*--expose-gc --unstable-net .*main\.ts/,
    );
  }));

Deno.test("a backup lowers the priority of every thread, also without a start script", async () => {
  const program = `
    import { getPriority } from "node:os";
    import { lowerPriority } from "${import.meta.resolve("../../../commands/backup/priority.ts")}";
    lowerPriority();
    console.log(JSON.stringify([...Deno.readDirSync("/proc/self/task")].map(({ name }) => getPriority(+name))));`;
  const { out, err } = await run("deno", ["eval", program], { KV_DENO: Deno.execPath() });
  const priorities: number[] = JSON.parse(out || "[]");
  assert(priorities.length > 1, err);
  assertEquals(priorities.filter((niceness) => niceness < 10), []);
});

Deno.test("scripts/zk stop: says when there is nothing to stop", () =>
  inDirectory(async (directory) => {
    const { code, out } = await run("zk", ["stop", "--dir", directory], { KV_DENO: Deno.execPath() });
    assertEquals([code, out], [3, `no ensemble in ${directory}: pass the --dir that it was started with\n`]);
  }));

Deno.test("scripts/test: a JAVA_HOME without Java is named, and nothing is installed", async () => {
  const { code, out, err } = await run("test", [], { JAVA_HOME: "/nonexistent", KV_DENO: Deno.execPath() });
  assertEquals([code, out], [1, "0 passed, 1 failed\n"]);
  assertMatch(err, /JAVA_HOME is "\/nonexistent", which has no bin\/java/);
});

Deno.test("a skip for a missing tool is explained: scripts/test passes, and .ci/run fails", () =>
  inDirectory(async (directory) => {
    // The tool does not run, and cannot be installed.
    for (const name of ["openssl", "apt-get"]) {
      await Deno.writeTextFile(`${directory}/${name}`, "#!/bin/sh\nexit 1\n", { mode: 0o755 });
    }
    const env = { PATH: `${directory}:${Deno.env.get("PATH")}`, KV_DENO: Deno.execPath() };
    const file = `${SCRIPTS}/../tests/unit/tls/certificates_test.ts`;
    const lenient = await run("test", [file], env);
    const strict = await run("../.ci/run", [file], env);
    assertEquals([lenient.code, strict.code], [0, 1], lenient.out + lenient.err);
    assertMatch(lenient.out, /install openssl\)\n.*certificates_test.ts\n[^]*\n\d+ passed, 0 failed\n$/);
    assertMatch(strict.out, /install openssl[^]*\n\d+ passed, [1-9]\d* failed\n$/);
  }));
