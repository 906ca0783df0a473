/** Which answers for a missing node restart the wait that guards an unclean election. */

import { assertEquals } from "@std/assert";
import { PeerWatch } from "../../../core/node/peer_watch.ts";
import { KvError, UnreachableError } from "../../../core/platform/errors.ts";
import { Silences } from "../../../core/platform/silences.ts";
import { cluster } from "../../../core/rpc/server_messages.ts";
import { settled, TestClock } from "../fixtures/clock.ts";

const STEP_MS = 250;
const WAIT_MS = 30_000;
/** The missing node's address answers in the given way until this time, and is silent afterwards. */
const ANSWERS_MS = 50_000;

const refOf = (id: string) => ({ id, incarnation: 1 });
const silence = () => Promise.reject(new UnreachableError("timed out"));

/** Returns after how many tens of seconds the wait is over. `isReached` is what a third node says of the missing one. */
async function tensOfSeconds(ping: () => Promise<object>, isReached = false): Promise<number> {
  const clock = new TestClock();
  clock.every = (periodMs, fire) =>
    clock.after(periodMs!, () => {
      fire!();
      clock.every(periodMs, fire);
    });
  const time = { nowMs: () => clock.monotonicMs(), pausedMs: 0 };
  const call = (address: string, method: unknown) => {
    const answers = time.nowMs() < ANSWERS_MS;
    if (method === cluster.probe) return Promise.resolve({ isReached: isReached && answers });
    if (address !== "missing") return Promise.resolve({ node: refOf(address) });
    return answers ? ping() : silence();
  };
  const nodes = ["self", "missing", "witness"].map((id) => ({ ref: refOf(id), address: id }));
  const silences = new Silences(time);
  const ownership = { ring: { nodes, standbys: [], slots: [] }, owners: new Map() };
  const world = { clock, random: { below: () => 0 }, transport: { call }, log() {} };
  new PeerWatch({ ...world, self: refOf("self"), ownership, time, silences } as never, () => {});
  const wait = silences.begin(WAIT_MS);
  while (!wait.isOverFor("missing")) {
    clock.advance(STEP_MS);
    await settled();
  }
  return Math.round(time.nowMs() / 10_000);
}

Deno.test("the wait for a node goes on while a third node reaches it", async () => {
  assertEquals([await tensOfSeconds(silence), await tensOfSeconds(silence, true)], [3, 8]);
});

Deno.test("the wait for a node goes on while its address refuses TLS or the login", async () => {
  const errors = [
    new UnreachableError("the certificate has expired", { isTlsMismatch: true }),
    new KvError("forbidden", "wrong password"),
  ];
  for (const error of errors) assertEquals(await tensOfSeconds(() => Promise.reject(error)), 8);
});

Deno.test("the wait for a node ends although another node or program answers at its address", async () => {
  assertEquals(await tensOfSeconds(() => Promise.resolve({ node: refOf("replacement") })), 3);
  const wrongPort = new UnreachableError("that is a Redis port", { isWrongPort: true });
  assertEquals(await tensOfSeconds(() => Promise.reject(wrongPort)), 3);
});
