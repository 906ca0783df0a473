/** The checks for stragglers, on staged reports. `tests/unit/tests/slow_test.ts` runs them in whole clusters. */

import { assertEquals } from "@std/assert";
import { Stragglers } from "../../../core/master/stragglers/stragglers.ts";
import type { Inspection } from "../../../core/master/view.ts";
import type { Config } from "../../../core/platform/config.ts";
import { RECENT_MS, RecentDurations } from "../../../core/platform/recent_durations.ts";
import { createRing, keyOf, type Ring } from "../../../core/ring/ring.ts";

/** What a node reports. Links are given by their peers: a round trip, and perhaps the time of an acknowledgement. */
interface Figures {
  readonly syncMs?: number;
  readonly lagMs?: number;
  readonly cores?: number[];
  readonly links?: Record<string, [number, number?]>;
  readonly minInSync?: number;
}

const IDS = ["a", "b", "c"];
const ref = (id: string) => ({ id, incarnation: 1 });
const member = (id: string) => ({ ref: ref(id), address: `${id}:1`, leaving: false });
/** A single slot, which a owns. */
const RING: Ring = {
  ...createRing({ msn: 1, hash: "fnv1a32", levels: 2 }, "cluster", "writer", "nonce"),
  nodes: [{ ...member("a"), label: 0 }],
  standbys: [member("b"), member("c")],
  slots: [{ owner: ref("a"), epoch: 1, isr: IDS.map(ref), isrSeq: 1 }],
};

function reportOf(id: string, figures: Figures = {}): Inspection {
  const { syncMs = 1, lagMs = 1, cores = [1, 1], links = {}, minInSync = 2 } = figures;
  const delays = IDS.filter((other) => other !== id).map((other) => {
    const [roundTripMs, ackMs] = links[other] ?? [1];
    return { to: ref(other), roundTripMs, ackMs };
  });
  return {
    ref: ref(id),
    stuck: false,
    unusable: new Set(),
    unconfirmed: new Set(),
    disk: { syncMs, medianSyncMs: syncMs, spareBytes: 1e9, isFull: false, hasRoom: true, minInSync },
    cpu: { lagMs, cores },
    delays: id === "a" ? { followers: delays, pinged: [] } : { followers: [], pinged: delays },
  };
}

function judged(figures: Record<string, Figures>, ring = RING, setting: Config["stragglers"] = "step-aside") {
  const evidence = { ring, known: new Map(IDS.map((id) => [keyOf(ref(id)), reportOf(id, figures[id])])) };
  const stragglers = new Stragglers(setting, () => new Map());
  const found = (finding: string) =>
    IDS.flatMap((id) =>
      stragglers.checks.filter((check) => check.find(ref(id), evidence) === finding).map(({ cause }) =>
        `${id} ${cause}`
      )
    );
  return { unfit: found("unfit"), unclear: found("unclear"), probes: stragglers.probes(evidence) };
}

/** The reports if all round trips from and to one node take this long. */
function distant(id: string, ms: number, own: Figures = {}): Record<string, Figures> {
  return Object.fromEntries(
    IDS.map((
      each,
    ): [string, Figures] => [
      each,
      each === id ? { links: { a: [ms], b: [ms], c: [ms] }, ...own } : { links: { [id]: [ms] } },
    ]),
  );
}

const STARVED = { lagMs: 70, cores: [0.1, 0.1] };

Deno.test("stragglers: an owner or a follower is named with its cause, unless the rule is off", () => {
  for (const id of ["a", "b"]) {
    const causes = {
      "slow-disk": { [id]: { syncMs: 25 } },
      "slow-cpu": { [id]: STARVED },
      "slow-link": distant(id, 160),
    };
    for (const [cause, figures] of Object.entries(causes)) {
      assertEquals(judged(figures).unfit, [`${id} ${cause}`]);
      assertEquals(judged(figures).probes.isComparing, true);
      assertEquals(judged(figures, RING, "stay"), judged({}));
      assertEquals(judged({ ...figures, [id]: { ...figures[id], minInSync: 3 } }).unfit, []);
    }
  }
});

Deno.test("stragglers: a replica that is only far away is fit, and causes no probes, also under large writes", () => {
  const well = { unfit: [], unclear: [], probes: { isComparing: false, cpus: new Set<string>() } };
  assertEquals(judged(distant("a", 110)), well);
  assertEquals(judged({ ...distant("b", 110), a: { links: { b: [110, 450] } } }), well);
});

Deno.test("stragglers: late acknowledgements show a lack of bandwidth, unless something else explains them", () => {
  const a: Figures = { links: { b: [2, 400], c: [1, 5] } };
  assertEquals(judged({ a }).unfit, ["b slow-link"]);
  assertEquals(judged({ a, b: { syncMs: 200 } }).unfit, ["b slow-disk"]);
  assertEquals(judged({ a: { links: { b: [2, 400], c: [1, 300] } } }).unfit, []);
});

Deno.test("stragglers: a node that fetches its replicas may be slower for that", () => {
  const ring = { ...RING, slots: [{ ...RING.slots[0]!, isr: [ref("a"), ref("c")] }] };
  assertEquals(judged({ a: { links: { b: [300, 900] } }, b: { syncMs: 40 } }, ring).unfit, []);
  assertEquals(judged({ a: { links: { b: [700] } }, b: { links: { a: [700] } } }, ring).unfit, [
    "b slow-link",
  ]);
});

Deno.test("stragglers: one slow link counts only if writes wait for it", () => {
  assertEquals(judged({ a: { links: { b: [500] } }, b: { links: { a: [500] } } }).unfit, ["b slow-link"]);
  assertEquals(judged({ b: { links: { c: [500] } }, c: { links: { b: [500] } } }).unfit, []);
});

Deno.test("stragglers: an overloaded owner is none, although its fsyncs and replies are late", () => {
  const { unfit, probes } = judged(distant("a", 200, { lagMs: 90, syncMs: 45 }));
  assertEquals(unfit, []);
  assertEquals([...probes.cpus], ["a"], "it has a whole core, so the others need not probe");
  const quota = { cores: [0.12, 0.12] };
  assertEquals(judged({ a: STARVED, b: quota, c: quota }).unfit, []);
  assertEquals(judged({ a: { ...STARVED, cores: [0.5, 0.1] } }).unfit, [], "one probe may have met a stall");
});

Deno.test("stragglers: a starved node has not recovered merely because it has lost its load", () => {
  assertEquals(judged({ b: { cores: [0.1, 0.1] } }).unclear, ["b slow-cpu"]);
  assertEquals(judged({ b: { cores: [0.1, 0.6] } }).unclear, []);
});

Deno.test("stragglers: a modest machine recovers, although the others stay faster", () => {
  assertEquals(judged({ b: { syncMs: 14, cores: [0.5, 0.5] } }), judged({}));
});

Deno.test("stragglers: the replies that one stall has held up do not change the median", () => {
  const durations = new RecentDurations();
  for (const atMs of [0, 150, 300]) durations.add(1, atMs);
  for (let i = 0; i < 50; i++) durations.add(1000, 1300 + i);
  assertEquals(durations.medianMs(1400), 1);
  assertEquals(durations.medianMs(1400 + RECENT_MS), undefined);
});
