/** What the status, the console and the metrics show of the machines of `kv server`. */

import { assert, assertEquals, assertMatch, assertNotMatch, assertStringIncludes } from "@std/assert";
import { program } from "../../../commands/program.ts";
import { AUTOMATIC_LEVEL } from "../../../core/ring/features.ts";
import type { ClusterStatus, ServerStatus } from "../../../core/client/api.ts";
import { ClusterView, memberNamed } from "../../../core/health/cluster_view.ts";
import { healthOf } from "../../../core/health/health.ts";
import { commandsIn, withClientFlags } from "../../../core/health/commands.ts";
import { healthMetrics } from "../../../core/health/metrics.ts";
import { reasonsAgainstStop } from "../../../core/health/survival.ts";
import { overviewOf } from "../../../core/console/overview.ts";
import { Past } from "../../../core/console/past.ts";
import { KvError, UnreachableError } from "../../../core/platform/errors.ts";
import { textOf } from "../../../core/platform/metrics.ts";
import { createRing, membersOf, type Ring, type RingMember } from "../../../core/ring/ring.ts";
import type { StatusReply } from "../../../proto/gen/kv/v1/kv.ts";
import { ref, REPLY } from "../client/insight_world.ts";
import { FakeClient, recordingIo } from "../commands/fake.ts";

const SLOT = {
  slot: 0,
  epoch: 1,
  lastLsn: 9,
  committedLsn: 9,
  keys: 5,
  bytes: 70,
  serving: true,
  reason: "",
  damaged: false,
};
const SILENCE = new UnreachableError("the time limit has passed");

/** A single-slot cluster whose primary is db1. The first three machines vote, and db2 has the active master. */
class Machines implements ClusterStatus {
  ring: Ring;
  /** By host. */
  readonly replies = new Map<string, StatusReply>();
  /** Addresses of --addr that the ring does not list. */
  unlisted: ServerStatus[] = [];

  constructor(hosts: readonly string[] = ["db1", "db2", "db3"]) {
    const [first, ...others] = hosts.map((host) => ({
      ref: ref(host),
      address: `${host}:9666`,
      leaving: false,
    }));
    const empty = createRing({ msn: 1, hash: "fnv1a32", levels: 2 }, "cluster", "writer", "nonce");
    const slots = [{ owner: first!.ref, epoch: 1, isr: hosts.slice(0, 3).map(ref), isrSeq: 1 }];
    this.ring = { ...empty, copies: 3, nodes: [{ ...first!, label: 0 }], standbys: others, slots };
    const voters = hosts.slice(0, 3).map((host) => `${host}:9666`);
    for (const host of hosts) {
      const redis = `${host}:6379`;
      const directory = "/srv/my kv/node";
      this.replies.set(host, {
        ...REPLY,
        address: `${host}:9666`,
        node: ref(host),
        slots: host === "db1" ? [SLOT] : [],
        minInSync: 2,
        redis,
        machine: { voters, serves: true, blockedVoters: [], reached: [] },
        launch: {
          kind: "peers",
          master: `${host}:10666`,
          directory,
          redis,
          isRedisOpen: true,
          sentinelName: "m",
        },
      });
    }
  }

  get servers(): ServerStatus[] {
    const sync = { owned: 0, copiesLeast: 0, copiesMost: 0, followed: 0 };
    return [
      ...this.unlisted,
      ...membersOf(this.ring).flatMap(({ ref: { id }, address }): ServerStatus[] => {
        const reply = this.replies.get(id);
        const server = { address, node: undefined, standby: true, sync };
        const master = { address: `${id}:10666`, node: undefined };
        if (reply === undefined) return [{ ...server, error: SILENCE }, { ...master, error: SILENCE }];
        return [
          { ...server, reply },
          { ...master, reply: { ...REPLY, role: "master", active: id === "db2" } },
        ];
      }),
    ];
  }

  get health() {
    return healthOf(this.ring, this.servers);
  }

  /** The machine dies, and the in-sync set goes on without it. */
  lose(host: string): void {
    this.replies.delete(host);
    const slots = this.ring.slots.map((entry) => ({
      ...entry,
      isr: entry.isr.filter(({ id }) => id !== host),
    }));
    this.ring = { ...this.ring, slots };
  }

  async printed(columns: number | undefined, ...flags: string[]): Promise<string> {
    const client = new FakeClient();
    client.servers = this.servers;
    client.ringChanges = this.ring;
    const io = { ...recordingIo(), columns };
    await program(["status", ...flags], io, () => Promise.resolve(client));
    return io.stdout();
  }
}

Deno.test("machines: the status has one row for each, and leaves out an address that is no longer one", async () => {
  const machines = new Machines(["db1", "db2", "db3", "db4"]);
  machines.ring = {
    ...machines.ring,
    standbys: machines.ring.standbys.map((each) => ({
      ...each,
      zone: each.ref.id === "db4" ? "db1" : undefined,
    })),
  };
  machines.unlisted = [{ address: "old:9666", node: undefined, error: SILENCE }];
  assertEquals((await machines.printed(undefined)).split("\n"), [
    "verdict: healthy",
    "ROLE     ADDRESS   REDIS     STATE    VOTE  FAILOVERS  KEYS  SIZE      MEMORY  UP     VERSION",
    "primary  db1:9666  db1:6379  serving  yes   ready      5     70 bytes  -       1 min  0.1.0",
    "replica  db2:9666  db2:6379  in sync  yes   active     -     -         -       1 min  0.1.0",
    "replica  db3:9666  db3:6379  in sync  yes   ready      -     -         -       1 min  0.1.0",
    "spare    db4:9666  db4:6379  idle     no    ready      -     -         -       1 min  0.1.0",
    `ring level ${AUTOMATIC_LEVEL}`,
    "The cluster survives the loss of any one machine.",
    "",
  ]);
  for (const name of ["db3", "db3:6379"]) assertEquals(memberNamed(machines.ring, name).address, "db3:9666");
});

Deno.test("machines: beside a halted master and an old ring, the status promises no survival", () => {
  const machines = new Machines();
  for (const [host, reply] of machines.replies) {
    machines.replies.set(host, { ...reply, node: { ...ref(host), incarnation: ref(host).incarnation + 1 } });
  }
  const servers = machines.servers.map((server) =>
    server.reply?.active
      ? { ...server, reply: { ...server.reply, active: false, halted: "db1:9666 has ring 9" } }
      : server
  );
  const { state, notes } = healthOf(machines.ring, servers);
  assertEquals([state, notes], ["degraded", []]);
});

Deno.test("machines: a dead one is one problem, whose command can be copied", async () => {
  const machines = new Machines();
  machines.lose("db3");
  const { problems, notes } = machines.health;
  const start = "kv server --bind NEW --peers db1:6379,db2:6379,NEW";
  assertEquals(problems.map(({ what, kind, commands }) => [what, kind, commands]), [
    ["machine db3:9666 does not answer", "servers", [start, "kv admin drain db3:9666"]],
  ]);
  assertEquals(notes, ["The cluster would not survive the loss of db1:9666 or db2:9666 now."]);
  const printed = await machines.printed(50, "--addr", "db1,db2");
  assertMatch(printed, / kv admin drain db3:9666 --addr db1,db2\n/);
  assertMatch(await machines.printed(undefined), /^replica +db3:9666 +db3:6379 +no answer +missing /m);
  const metrics = textOf(healthMetrics(machines));
  for (
    const line of ['verdict{state="degraded"} 1', 'problems{kind="servers"} 1', 'voters{state="missing"} 1']
  ) {
    assertStringIncludes(metrics, `kv_cluster_${line}\n`);
  }
});

Deno.test("machines: without a master, the advice names no command that needs one", () => {
  const machines = new Machines();
  machines.replies.delete("db2");
  machines.lose("db3");
  assertEquals(machines.health.problems.flatMap(({ commands }) => commands), []);
});

Deno.test("machines: after keep-only, the only advice is to restart the last one", () => {
  const machines = new Machines(["db1"]);
  machines.ring = { ...machines.ring, lastMember: "db1" };
  const problem = { what: "it is alone", todo: "start it without --peers", isWaiting: true };
  const machine = { voters: [], serves: true, isLastMember: true, blockedVoters: [], reached: [], problem };
  Object.assign(machines.replies.get("db1")!, { minInSync: 1, machine });
  assertEquals(machines.health.problems.map(({ todo }) => todo), [problem.todo]);
});

Deno.test("machines: the verdict is healthy only if any one may fail, whatever the cause", () => {
  const causes: Record<string, (reply: StatusReply) => Partial<StatusReply>> = {
    "no majority would be left": ({ machine }) => ({
      machine: { ...machine!, voters: ["db1:9666", "db2:9666", "x:1"] },
    }),
    "minInSync is 3": () => ({ minInSync: 3 }),
    "does not accept Redis clients": ({ launch }) => ({ launch: { ...launch!, isRedisOpen: false } }),
  };
  for (const [cause, change] of Object.entries(causes)) {
    const machines = new Machines();
    const reply = machines.replies.get("db3")!;
    machines.replies.set("db3", { ...reply, ...change(reply) });
    assertEquals(machines.health.state, "degraded");
    assertStringIncludes(machines.health.problems[0]!.what, cause);
  }
});

Deno.test("machines: the verdict is degraded while one of three zones has most votes", () => {
  const hosts = ["db1", "db2", "db3", "db4", "db5"];
  const machines = new Machines(hosts);
  const inZone = <T extends RingMember>(each: T) =>
    /db[145]/.test(each.ref.id) ? { ...each, zone: "east" } : each;
  const { ring } = machines;
  machines.ring = { ...ring, nodes: ring.nodes.map(inZone), standbys: ring.standbys.map(inZone) };
  assertEquals(machines.health.state, "healthy");
  for (const { machine } of machines.replies.values()) machine!.voters = hosts.map((host) => `${host}:9666`);
  assertEquals(machines.health.problems.map(({ what }) => what), [
    "the cluster would not survive the loss of zone east: " +
    "no majority would be left: only 2 of the 5 voters would be connected",
  ]);
});

Deno.test("machines: a replica that is in sync but has no room does not count", () => {
  const machines = new Machines();
  machines.replies.get("db3")!.refusesWrites = "the disk is full";
  assertEquals(reasonsAgainstStop(new ClusterView(machines.ring, machines.servers), ref("db1")), [
    "slot 0: writes would stop: the disk of machine db3:9666 is full",
  ]);
});

Deno.test("machines: the status tells of a drain, of following a Redis, and of a refused login", () => {
  const machines = new Machines();
  const { ring } = machines;
  machines.ring = {
    ...ring,
    standbys: ring.standbys.map((each) => ({ ...each, leaving: each.ref.id === "db3" })),
    following: { source: "redis:6379", writer: "w", runner: "server" },
  };
  const { problems, notes } = machines.health;
  assertMatch(problems[0]!.what, /only 2 machines to stay$/);
  assertMatch(
    notes.join("\n"),
    /drain of machine db3:9666 is in progress.*\n.*follows redis:6379, and refuses/,
  );
  const refusing = machines.servers.map(({ reply, ...server }) =>
    server.address === "db3:9666"
      ? { ...server, error: new KvError("forbidden", "wrong") }
      : { ...server, ...reply && { reply } }
  );
  assertMatch(
    healthOf(ring, refusing).problems[0]!.what,
    /^machine db3:9666 runs, but this command cannot log in/,
  );
});

Deno.test("machines: the console has one row for each, and lines that connect", () => {
  const machines = new Machines();
  const reach = { hasTls: false, hasPassword: true, redis: undefined, host: "db1" };
  const { nodes, others, connect } = overviewOf(machines, new Past(), reach, 0);
  assertEquals(nodes.map(({ name, role, redis, vote }) => [name, role, redis, vote].join(" ")), [
    "db1:9666 primary db1:6379 yes",
    "db2:9666 replica db2:6379 yes",
    "db3:9666 replica db3:6379 yes",
  ]);
  assertEquals(others, []);
  assertEquals(connect.slice(0, 3).map(({ text }) => text), [
    "redis-cli -h db1 -p 6379 --askpass",
    "sentinels: db1:6379,db2:6379,db3:6379\nmaster name: m",
    "export KV_ADDR=db1:9666,db2:9666,db3:9666 KV_REDIS_PASSWORD=PASSWORD",
  ]);
});

Deno.test("machines: the console names the Sentinel ports, and the status a machine without cluster-enabled", () => {
  const machines = new Machines();
  for (const [host, reply] of machines.replies) {
    const data = { host, hostname: "", port: 6379, tlsPort: 6379 };
    const announcement = { data, cluster: host === "db3" ? undefined : data, sentinelPort: 26379 };
    machines.replies.set(host, { ...reply, announcement });
  }
  const reach = { hasTls: false, hasPassword: true, redis: undefined, host: "db1" };
  const { connect } = overviewOf(machines, new Past(), reach, 0);
  assertEquals(connect[1]!.text, "sentinels: db1:26379,db2:26379,db3:26379\nmaster name: m");
  assertMatch(healthOf(machines.ring, machines.servers).notes.join(), /cluster-enabled.* on db3:9666 too/);
});

Deno.test("machines: the console names the first shard port of each machine that has them", () => {
  const machines = new Machines();
  for (const [host, reply] of machines.replies) {
    const data = { host, hostname: "", port: 6379, tlsPort: 6379 };
    const shards = host === "db3" ? undefined : { ...data, port: 7000, tlsPort: 7000 };
    machines.replies.set(host, { ...reply, announcement: { data, shards } });
  }
  const reach = { hasTls: false, hasPassword: true, redis: undefined, host: "db1" };
  const { connect } = overviewOf(machines, new Past(), reach, 0);
  assertEquals(connect[2]!.text, "startup nodes: db1:7000,db2:7000");
  assertMatch(healthOf(machines.ring, machines.servers).notes.join(), /--shard-port.* on db3:9666 too/);
});

Deno.test("machines: the console has each shard's range, and the size that its present owner reports", () => {
  const machines = new Machines();
  const past = new Past();
  const assign = (version: number, owners: readonly string[]) => {
    const { ring } = machines;
    const slots = owners.map((host) => ({ ...ring.slots[0]!, owner: ref(host) }));
    machines.ring = { ...ring, version, settings: { ...ring.settings, msn: 3, hash: "crc16" }, slots };
    past.addStatus(machines, version);
  };
  const report = (host: string, slots: StatusReply["slots"]) =>
    machines.replies.set(host, { ...machines.replies.get(host)!, slots });
  assign(10, ["db1", "db1", "db3"]);
  assign(11, ["db1", "db2", "db3"]);
  report("db1", [SLOT, { ...SLOT, slot: 1, serving: false }]);
  report("db2", [{ ...SLOT, slot: 1, keys: 9, bytes: 900 }]);
  const reach = { hasTls: false, hasPassword: true, redis: undefined, host: "db1" };
  const { slots, events } = overviewOf(machines, past, reach, 12);
  assertEquals(slots.map(({ owner, hashSlots, size }) => [owner, hashSlots, size]), [
    [0, { first: 0, last: 5461 }, { keys: 5, bytes: 70 }],
    [1, { first: 5462, last: 10922 }, { keys: 9, bytes: 900 }],
    [2, { first: 10923, last: 16383 }, undefined],
  ]);
  assertMatch(events[0]!.text, /1 shard /);
});

Deno.test("advice: each command of kv admin has all its arguments, and the command line accepts it", async () => {
  const quarantine = new Machines();
  quarantine.replies.get("db3")!.aside = [0];
  assertEquals(quarantine.health.problems[0]!.commands, ["kv admin bring-back '/srv/my kv/node/aside'"]);

  const lost = new Machines();
  lost.ring = { ...lost.ring, slots: [{ ...lost.ring.slots[0]!, isr: [ref("db1")] }] };
  lost.replies.delete("db1");
  const [force] = lost.health.problems[0]!.commands;
  assertMatch(force!, /^kv admin force-owner 0 db[23]:9666 /);
  const client = new FakeClient();
  client.servers = lost.servers;
  client.ringChanges = lost.ring;
  const code = await program(
    [...force!.split(" ").slice(1), "--yes"],
    recordingIo(),
    () => Promise.resolve(client),
  );
  assert(client.asked.some((request) => /^force .*"ownerIsDead":true/.test(request)), `exit code ${code}`);
});

Deno.test("advice: no owner is forced while a cause is known whose repair loses nothing", () => {
  const commandsAfter = (change: (machines: Machines) => ServerStatus[] | void) => {
    const machines = new Machines();
    machines.ring = { ...machines.ring, slots: [{ ...machines.ring.slots[0]!, isr: [ref("db1")] }] };
    machines.replies.delete("db1");
    const servers = change(machines) ?? machines.servers;
    return healthOf(machines.ring, servers).problems.flatMap(({ commands }) => commands).join();
  };
  assertMatch(commandsAfter(() => {}), /--accept-data-loss/);
  const narrowTo = (host: string) => ({ replies }: Machines) => {
    replies.get("db2")!.links = { broken: [], narrow: [ref(host)], isCutOff: false };
  };
  assertMatch(commandsAfter(narrowTo("db1")), /--accept-data-loss/);
  const refusal = new KvError("forbidden", "wrong password");
  const causes: Parameters<typeof commandsAfter>[0][] = [
    ({ servers }) => servers.map((server) => server.error ? { ...server, error: refusal } : server),
    narrowTo("db3"),
    ({ replies }) => {
      const problem = { what: "a port is closed", todo: "open it", isWaiting: false, isCertain: true };
      replies.get("db2")!.machine!.problem = problem;
    },
  ];
  for (const cause of causes) assertNotMatch(commandsAfter(cause), /--accept-data-loss/);
});

Deno.test("advice: a command ends where the prose goes on", () => {
  const cases = {
    "run kv admin force-owner 0..34,130 [::1]:9666 --accept-data-loss.": [
      "kv admin force-owner 0..34,130 [::1]:9666 --accept-data-loss",
    ],
    "Then kv admin accept-ring restores it; or kv admin drain db1:9666, if": [
      "kv admin accept-ring",
      "kv admin drain db1:9666",
    ],
    "wait a few seconds. kv replaces it": [],
  };
  for (const [todo, commands] of Object.entries(cases)) assertEquals(commandsIn(todo), commands);
  assertEquals(
    withClientFlags("kv admin salvage 7 saves it, or kv standby --data DIR", ["--tls", "my certs"]),
    "kv admin salvage 7 --tls 'my certs' saves it, or kv standby --data DIR",
  );
});

Deno.test("machines: a note warns of a host whose servers' budgets exceed its memory", () => {
  const GIB = 2 ** 30;
  const notesWith = (memoryBytesMax: number, secondAddress: string) => {
    const machines = new Machines();
    const [second, third] = machines.ring.standbys;
    machines.ring = { ...machines.ring, standbys: [{ ...second!, address: secondAddress }, third!] };
    for (const reply of machines.replies.values()) {
      reply.memoryBytesMax = memoryBytesMax;
      reply.launch!.hostMemoryBytes = 8 * GIB;
    }
    return machines.health.notes.filter((note) => note.includes("budgets")).join();
  };
  assertMatch(
    notesWith(6 * GIB, "db1:9667"),
    /2 servers on host db1 may take 13.1 GB.* only 8.6 GB.* about 3.1 GB/,
  );
  assertMatch(notesWith(4 * GIB, "db1:9667"), /host db1/, "Java needs memory too");
  assertEquals(notesWith(3 * GIB, "db1:9667"), "");
  assertEquals(notesWith(6 * GIB, "db2:9666"), "");
});
