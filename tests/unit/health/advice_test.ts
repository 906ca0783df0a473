/** The status of a cluster in Kubernetes, in its transition to TLS, with settings that differ, and with a slow node. */

import { assert, assertEquals, assertMatch, assertNotMatch } from "@std/assert";
import { healthOf } from "../../../core/health/health.ts";
import { machineProblems } from "../../../core/health/voters.ts";
import { KvError, OTHER_PASSWORD } from "../../../core/platform/errors.ts";
import { connectionLost } from "../../../core/rpc/errors.ts";
import type { StatusReply } from "../../../proto/gen/kv/v1/kv.ts";
import { Told } from "../client/insight_world.ts";

const ORDINALS: Record<string, number> = { a: 0, b: 1, s: 2 };
const addressOf = (id: string) => `my-kv-${ORDINALS[id]}.my-kv-peers.shop.svc:9666`;

function tell(told: Told, change: (id: string) => Partial<StatusReply>): void {
  for (const [id, reply] of told.replies) told.replies.set(id, { ...reply, ...change(id) });
}

/** Three machines of `kv server --peers`, in the pods my-kv-0 to my-kv-2. */
function inPods(): Told {
  const told = new Told();
  const moved = <T extends { ref: { id: string } }>(member: T) => ({
    ...member,
    address: addressOf(member.ref.id),
  });
  told.ring = { ...told.ring, nodes: told.ring.nodes.map(moved), standbys: told.ring.standbys.map(moved) };
  tell(told, (id) => {
    const pod = { name: `my-kv-${ORDINALS[id]}`, namespace: "shop", helmRelease: "my" };
    const launch = {
      kind: "peers",
      master: "",
      directory: "",
      redis: "",
      isRedisOpen: true,
      sentinelName: "",
      pod,
    };
    return { address: addressOf(id), launch };
  });
  return told;
}

const health = ({ ring, servers }: Told) => healthOf(ring, servers);

Deno.test("pods: the advice for a dead pod has whole kubectl commands, and starts no server", () => {
  const told = inPods();
  told.kill("s");
  const { problems } = health(told);
  assertEquals(problems.find(({ kind }) => kind === "servers")!.commands, [
    "kubectl -n shop describe pod my-kv-2",
    "kubectl -n shop delete pod my-kv-2 --force",
    "kubectl -n shop delete pvc data-my-kv-2 --wait=false",
    "kubectl -n shop scale statefulset my-kv --replicas 3",
  ]);
  for (const { todo } of problems) assertNotMatch(todo, /kv server/);
});

Deno.test("pods: a volume that may have the last replica is never to be deleted", () => {
  const told = inPods();
  told.kill("b", "s");
  const { problems } = health(told);
  for (const { todo } of problems) assertNotMatch(todo, /delete pvc/);
  assert(problems.every(({ todo }) => /kubectl|helm/.test(todo)), JSON.stringify(problems));
});

Deno.test("pods: a pod with another password is not told to take the old one", () => {
  const { ring, servers } = inPods();
  const error = new KvError("forbidden", "the server's password is another: set KV_REDIS_PASSWORD");
  const refused = servers.map(({ reply, ...server }) =>
    server.address === addressOf("s") ? { ...server, error } : { ...server, reply: reply! }
  );
  const { commands } = healthOf(ring, refused).problems.find(({ what }) => what.includes("cannot log in"))!;
  assertEquals(commands, ["kubectl -n shop exec POD -- kv user set default '>NEW'"]);
});

Deno.test("pods: an empty pod whose peers refuse its password is told to add that", () => {
  const told = inPods();
  const problem = {
    what: `a peer may have data, but ${OTHER_PASSWORD}`,
    todo: "wait",
    isWaiting: true,
    isCertain: true,
  };
  const machine = { voters: [], serves: false, blockedVoters: [], reached: [], problem };
  tell(told, () => ({ machine }));
  assertMatch(machineProblems(told.servers)[0]!.todo, /kv user set default '>NEW'/);
});

Deno.test("pods: a full disk and a full memory name what Kubernetes changes", () => {
  const told = inPods();
  tell(
    told,
    (id) => id === "a" ? { refusesWrites: "it is full" } : { memoryBytes: 100, memoryBytesMax: 100 },
  );
  const commands = health(told).problems.flatMap(({ commands }) => commands);
  assert(commands.includes("kubectl -n shop edit pvc data-POD"), commands.join("\n"));
  assert(
    commands.includes("helm upgrade my CHART -n shop --reuse-values --set resources.limits.memory=SIZE"),
    commands.join("\n"),
  );
});

Deno.test("status: each stage of TLS has a note with the next step", () => {
  const noteOf = (told: Told, stage: string, modes: Record<string, string>) => {
    told.ring = { ...told.ring, tls: { stage } };
    told.masters = told.masters.map((each) => ({ ...each, reply: { ...each.reply!, tls: modes.a } }));
    tell(told, (id) => ({ tls: modes[id] ?? modes.a }));
    return health(told).notes.filter((note) => note.includes("TLS")).join();
  };
  assertMatch(noteOf(new Told(), "transition", { a: "transition", b: "off" }), /Restart b:1 with --tls and/);
  assertMatch(noteOf(new Told(), "transition", { a: "transition" }), /run kv admin require-tls\.$/);
  assertMatch(
    noteOf(inPods(), "transition", { a: "transition" }),
    /kubectl -n shop exec my-kv-0 -- kv admin require-tls/,
  );
  assertMatch(noteOf(new Told(), "ending", { a: "clients" }), /renew their secrets/);
  assertMatch(
    noteOf(new Told(), "clients", { a: "only", s: "clients" }),
    /restart s:1 without --tls-transition/,
  );
  assertMatch(noteOf(inPods(), "clients", { a: "clients" }), /--set tlsTransition=false/);
  assertEquals(noteOf(new Told(), "only", { a: "only" }), "");
});

Deno.test("status: a command with TLS is told how to reach the servers that lack it", () => {
  const told = new Told();
  tell(told, () => ({ tls: "transition" }));
  told.masters = told.masters.map((each) => ({ ...each, reply: { ...each.reply!, tls: "transition" } }));
  const error = connectionLost("s:1", "wrong version number");
  const servers = told.servers.map(({ reply, ...server }) =>
    server.standby ? { ...server, error } : { ...server, reply: reply! }
  );
  const { problems, notes } = healthOf(told.ring, servers);
  assertEquals(problems[0]!.commands, ["kv status --tls-transition yes"]);
  assertMatch(notes.join(), /Restart s:1 with --tls/);
});

Deno.test("status: settings that must match and differ get a warning, and a server that reports none gets none", () => {
  const told = new Told();
  const values: Record<string, string> = { a: "stay", b: "stay" };
  const warnings = () => {
    tell(
      told,
      (id) => ({
        sharedSettings: id in values ? { values: [{ name: "stragglers", value: values[id]! }] } : undefined,
      }),
    );
    return health(told).notes.filter((note) => note.startsWith("Warning"));
  };
  assertEquals(warnings(), []);
  values.s = "step-aside";
  assertMatch(
    warnings().join(),
    /stragglers differs between the servers: stay at a:1 and b:1; step-aside at s:1/,
  );
  assertMatch(warnings().join(), /same value, unless an unfinished upgrade has changed the default/);
  assertEquals(health(told).state, "healthy");
});

Deno.test("status: a maxmemory that a load has lifted gets a note", () => {
  const told = new Told();
  const notesWith = (bytes: number, raisedFrom?: number) => {
    told.ring = { ...told.ring, maxmemory: { bytes, policy: "allkeys-lru", raisedFrom } };
    return health(told).notes.filter((note) => note.includes("maxmemory")).join();
  };
  assertMatch(notesWith(0, 2 ** 30), /has lifted the maxmemory of 1/);
  assertEquals([notesWith(0), notesWith(2 ** 31, 2 ** 30)], ["", ""]);
});

Deno.test("a node that is slow to reach, and has stalled itself, has its CPU checked before its network", () => {
  const told = new Told();
  const standbys = told.ring.standbys.map((member) => ({ ...member, unfit: "slow-link" as const }));
  told.ring = { ...told.ring, standbys };
  const advice = () => health(told).problems.find(({ what }) => what.includes("a slow network"))!.todo;
  assertMatch(advice(), /^check the latency/);
  tell(told, (id) => ({ longestPauseMs: id === "s" ? 2000 : 0 }));
  assertMatch(advice(), /^check its CPU and memory, since it has stalled for 2 s, and then its network\. /);
});
