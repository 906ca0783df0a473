/** The console's server without a browser: its past, and whom it shows keys. */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { eventsOf } from "../../../core/console/events.ts";
import { Past } from "../../../core/console/past.ts";
import { Query } from "../../../core/console/query.ts";
import { whyForeign } from "../../../core/console/same_site.ts";
import type { HttpRequest } from "../../../core/console/http.ts";
import { HISTORY_MS, layoutOf, Layouts } from "../../../core/cluster/history.ts";
import { HISTORY_STEPS, TrafficSteps } from "../../../core/node/traffic.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { createRing, type Ring } from "../../../core/ring/ring.ts";
import { StatusReply } from "../../../proto/gen/kv/v1/kv.ts";
import { messageWith } from "../rpc/messages.ts";

const ref = (id: string) => ({ id, incarnation: 1 });
const member = (id: string) => ({ ref: ref(id), address: id, leaving: false });

/** Data node a owns all 13 slots, and b and c follow them. */
const START: Ring = {
  ...createRing({ msn: 13, hash: "fnv1a32", levels: 1 }, "cluster", "m1", ""),
  nodes: [{ ...member("a"), label: 0 }, { ...member("b"), label: 6 }],
  standbys: [member("c")],
  slots: Array.from(
    { length: 13 },
    () => ({ owner: ref("a"), epoch: 1, isr: ["a", "b", "c"].map(ref), isrSeq: 1 }),
  ),
};

type Write = (ring: Ring) => Partial<Ring>;

/** One write that changes the first `count` slots. */
const slots = (count: number, owner: string, isr: string): Write => (ring) => ({
  slots: ring.slots.map((entry, slot) =>
    slot >= count || (entry.owner?.id === owner && entry.isr.length === isr.length) ? entry : {
      owner: ref(owner),
      epoch: entry.epoch + Number(entry.owner?.id !== owner),
      isr: [...isr].map(ref),
      isrSeq: entry.isrSeq + 1,
    }
  ),
});

function ringsAfter(...writes: Write[]): Ring[] {
  const rings = [START];
  for (const write of writes) {
    rings.push({ ...rings.at(-1)!, ...write(rings.at(-1)!), version: START.version + rings.length });
  }
  return rings;
}

/** The events that follow from what several servers have seen. Ring n is written at second n. */
function story(rings: readonly Ring[], ...witnesses: number[][]): string[] {
  const layouts = new Layouts();
  for (const seen of witnesses.length > 0 ? witnesses : [[...rings.keys()]]) {
    for (const [i, n] of seen.entries()) {
      layouts.add(layoutOf(rings[n]!, rings[seen[i - 1] ?? -1], 1000 * n), 0);
    }
  }
  return eventsOf(layouts.all, ({ address }) => address).map(({ atMs, kind, text }) =>
    `${atMs / 1000} ${kind}: ${text}`
  );
}

Deno.test("console: tells a failover from a hand-over, also if a server has skipped versions", () => {
  const failover = ringsAfter(slots(13, "b", "bc"), slots(13, "b", "b"), () => ({ writer: "m2" }));
  const told = [
    "1 failover: a failed: b took over 13 slots",
    "2 down: c has no in-sync replica left",
    "3 failover: Master m2 took over from m1",
  ];
  assertEquals(story(failover), told);
  assertEquals(story(failover, [2, 3], [0, 2], [0, 1]), told);
  const stop = ringsAfter(slots(5, "b", "abc"), slots(13, "b", "abc"), slots(13, "b", "bc"));
  const moved = ["1 move: 13 slots moved from a to b", "3 down: a has no in-sync replica left"];
  assertEquals(story(stop), moved);
  assertEquals(story(stop, [0, 3], [0, 1, 2, 3]), moved);
  assertEquals(story(stop, [0, 3])[0], "3 move: 13 slots moved from a to b");
});

Deno.test("console: tells joins, restarts and drains", () => {
  const standbys = (...all: Ring["standbys"]): Write => () => ({ standbys: all });
  const again = { ...member("d"), ref: { id: "d", incarnation: 2 } };
  const c = member("c");
  assertEquals(
    story(
      ringsAfter(
        standbys(c, member("d")),
        standbys(c, again),
        standbys(c, { ...again, leaving: true }),
        standbys(c),
      ),
    ),
    [
      "1 join: d joined",
      "2 restart: d restarted",
      "3 leave: d began to drain",
      "4 leave: d left the cluster",
    ],
  );
});

Deno.test("history: a long move displaces no failover, and what is older than an hour is forgotten", () => {
  const back = Array.from({ length: 600 }, (_, i) => slots(1, i % 2 ? "b" : "c", "bc"));
  const rings = ringsAfter(slots(13, "b", "bc"), ...back);
  const layouts = new Layouts();
  for (const [n, ring] of rings.entries()) layouts.add(layoutOf(ring, rings[n - 1], n), n);
  assertEquals([layouts.all.length, layouts.all[1]!.lost], [256, ["a"]]);
  layouts.add(layoutOf({ ...START, version: 999 }, undefined, 2 * HISTORY_MS), 2 * HISTORY_MS);
  assertEquals(layouts.all.map(({ ringVersion }) => ringVersion), [rings.at(-1)!.version, 999]);
});

Deno.test("traffic: has rates, errors and percentiles of the steps that have ended", () => {
  const steps = new TrafficSteps();
  for (let i = 1; i <= 1000; i++) steps.add(i % 4 > 0, i <= 3, i / 10, 5001);
  assertEquals(steps.read(9000, 2).reads, [0, 0]);
  const { reads, writes, errors, medianMs, slowMs, endedAgoMs } = steps.read(16_000, 3);
  assertEquals([reads, writes, errors, endedAgoMs], [[0, 750, 0], [0, 250, 0], [0, 3, 0], 1000]);
  assert(
    Math.abs(medianMs[1]! / 50 - 1) < 0.13 && Math.abs(slowMs[1]! / 99 - 1) < 0.13,
    `${medianMs} ${slowMs}`,
  );
  assertEquals(steps.read(5000 + HISTORY_MS, HISTORY_STEPS).reads[0], 750);
});

Deno.test("console: a node keeps its colour, its name and its measures after it has died", () => {
  const past = new Past();
  const steps = new TrafficSteps();
  const startMs = 10 * HISTORY_MS;
  for (let i = 0; i < 50; i++) steps.add(true, false, 1, 0);
  const see = (ring: Ring, alive: string, sinceMs: number) => {
    const servers = [..."abc"].map((id) => {
      const fields = {
        node: ref(id),
        name: `node-${id}`,
        uptimeMs: sinceMs,
        freeBytes: 7,
        traffic: steps.read(sinceMs, 60),
      };
      return {
        address: id,
        node: undefined,
        ...alive.includes(id) && { reply: messageWith(StatusReply, fields) },
      };
    });
    past.addStatus({ ring, servers }, startMs + sinceMs);
    past.assignColors();
    return past.history(0, startMs + sinceMs).nodes;
  };
  const standIn: Write = (ring) => ({
    nodes: [{ ...member("c"), label: 0, standIn: true }, ring.nodes[1]!],
    standbys: [member("a")],
  });
  const [, after] = ringsAfter((ring) => ({ ...standIn(ring), ...slots(13, "c", "bc")(ring) }));
  see(START, "abc", 6000);
  const nodes = see(after!, "bc", 16_000);
  assertEquals(nodes.map(({ name, color }) => `${name} ${color}`), ["node-a 0", "node-b 1", "node-c 2"]);
  assertEquals(nodes.map(({ columns }) => columns.reads.slice(-3)), [
    [10, null, null],
    [10, 0, 0],
    [10, 0, 0],
  ]);
  assertEquals(nodes.map(({ columns }) => columns.freeBytes.slice(-3)), [
    [7, null, null],
    [7, 7, 7],
    [7, 7, 7],
  ]);
  const texts = (nowMs: number) => past.events(nowMs).map(({ text }) => text);
  assertEquals(texts(startMs + 16_000), [
    "node-a stopped answering",
    "node-a failed: node-c took over 13 slots",
  ]);
  assertEquals(texts(startMs + 2 * HISTORY_MS), []);
});

Deno.test("console: without TLS only its own hosts get keys, and other sites never do", () => {
  const blank = { method: "GET", path: "/", search: "", authorization: "", origin: "", fetchSite: "" };
  const isShown = (fields: Partial<HttpRequest>, hasTls = false) =>
    !whyForeign(
      { ...blank, host: "localhost:9780", localAddress: "::ffff:10.0.0.5", ...fields },
      hasTls ? undefined : ["kv1.example:0"],
    );
  for (const host of ["localhost", "127.0.0.1:80", "[::1]:1", "10.0.0.5:9780", "KV1.example:9780"]) {
    assert(isShown({ host }), host);
  }
  for (
    const host of [
      "",
      "other.example",
      "localhost.example",
      "127.0.0.1.example",
      "10.0.0.6",
      "a@localhost",
      "localhost/a",
    ]
  ) {
    assert(!isShown({ host }), host);
  }
  assert(isShown({ host: "other.example" }, true));
  assert(isShown({ origin: "http://localhost:9780" }) && isShown({ fetchSite: "same-origin" }));
  for (
    const fields of [
      { origin: "http://localhost:3000" },
      { origin: "null" },
      { fetchSite: "same-site" },
      { fetchSite: "cross-site" },
    ]
  ) {
    assert(!isShown(fields) && !isShown(fields, true), JSON.stringify(fields));
  }
});

Deno.test("console: a parameter can have any bytes", () => {
  const query = new Query("?key=a%00%FF%26+%zz&db=16");
  assertEquals([query.text("key"), query.text("other"), query.number("other", 15)], ["a\0\xff& %zz", "", 0]);
  assertThrows(() => query.number("db", 15), KvError, "from 0 to 15");
});
