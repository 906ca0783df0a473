/** When a node reports its link to a peer as broken, while a third node reaches that peer. */

import { assertEquals } from "@std/assert";
import { PeerWatch } from "../../../core/node/peer_watch.ts";
import { Silences } from "../../../core/platform/silences.ts";
import { cluster } from "../../../core/rpc/server_messages.ts";
import { settled, TestClock } from "../fixtures/clock.ts";

const STEP_MS = 25;
/** Until this time all links work. */
const CALM_MS = 2000;

/** Lets pings to one peer wait for `silentMs`, while each probe takes `probeMs`. Returns whether the link was reported. */
async function isReported(silentMs: number, probeMs: number): Promise<boolean> {
  const clock = new TestClock();
  clock.every = (periodMs, fire) =>
    clock.after(periodMs!, () => {
      fire!();
      clock.every(periodMs, fire);
    });
  const refOf = (id: string) => ({ id, incarnation: 1 });
  const replyAfter = (ms: number, reply: object) => new Promise((done) => clock.after(ms, () => done(reply)));
  const call = (address: string, method: unknown) => {
    if (method === cluster.probe) return replyAfter(probeMs, { isReached: true });
    const sinceMs = clock.monotonicMs() - CALM_MS;
    const isSilent = address === "peer" && sinceMs >= 0;
    return replyAfter(isSilent ? silentMs - sinceMs : 0, { node: refOf(address) });
  };
  const nodes = ["self", "peer", "witness"].map((id) => ({ ref: refOf(id), address: id }));
  const watch = new PeerWatch({
    clock,
    random: { below: () => 0 },
    transport: { call },
    log() {},
    self: refOf("self"),
    ownership: { ring: { nodes, standbys: [], slots: [] }, owners: new Map() },
    time: { nowMs: () => clock.monotonicMs(), pausedMs: 0 },
    silences: new Silences({ nowMs: () => clock.monotonicMs() }),
  } as never, () => {});
  while (clock.monotonicMs() < CALM_MS + silentMs) {
    clock.advance(STEP_MS);
    await settled();
    if (watch.links.broken.length > 0) return true;
  }
  return false;
}

Deno.test("a silence means a broken link only if it is long beside the round trips of the probes", async () => {
  assertEquals(await isReported(1800, 1), true);
  assertEquals(await isReported(1800, 300), false);
  assertEquals(await isReported(4000, 300), true);
});
