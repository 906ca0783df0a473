/** What an import or a restore does to `maxmemory`. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { recordingIo } from "./fake.ts";
import { PeriodicClock, settled } from "../frontend/front_world.ts";
import { type Load, withRoom } from "../../../commands/bulk/room.ts";
import type { Client } from "../../../core/client/api.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { SUSPENSION_MS, SUSPENSION_RENEWAL_MS, withMaxmemoryAt } from "../../../core/ring/maxmemory.ts";
import { createRing, type Ring } from "../../../core/ring/ring.ts";
import { LoadLease } from "../../../core/router/maxmemory.ts";
import type { SetMaxmemoryRequest } from "../../../proto/gen/kv/v1/admin.ts";
import { UsageReply } from "../../../proto/gen/kv/v1/databases.ts";

const RING = createRing({ msn: 1, hash: "fnv1a32", levels: 2 }, "cluster", "writer", "nonce");

/** A cluster with this limit. Each change of the limit takes a millisecond. */
function clusterWith(bytes: number) {
  const ring: Ring = { ...RING, maxmemory: { bytes, policy: "allkeys-lru" } };
  const state = { ring, changes: 0, keys: 0, usedBytes: 1000, evictedKeys: 0 };
  const usage = () => ({
    ...UsageReply.decode(new Uint8Array()),
    ringVersion: state.ring.version,
    slots: [0],
    bytes: [state.usedBytes],
    evictedKeys: state.evictedKeys,
  });
  const client = {
    ring: () => Promise.resolve(state.ring),
    databases: {
      sizes: () => Promise.resolve([{ keys: state.keys }]),
      usage: () => Promise.resolve([usage()]),
    },
    admin: {
      setMaxmemory(change: SetMaxmemoryRequest) {
        state.ring = withMaxmemoryAt(state.ring, change, ++state.changes) as Ring;
        return Promise.resolve(state.ring);
      },
    },
  } as unknown as Client;
  const options = {
    io: recordingIo(),
    skips: false,
    skipAdvice: "",
    replaces: false,
    isVerbose: false,
    timeoutMs: 1,
  };
  const clock = new PeriodicClock();
  const load = (write = () => {}, more: Partial<Load> = {}) =>
    withRoom(options, client, { isWhole: true, ...more }, () => Promise.try(write), clock);
  return { state, client, clock, load };
}

Deno.test("an import raises a maxmemory that was meant for one master to the sum of all", async () => {
  const limitAfter = async (bytes: number, keys = 0) => {
    const { state, load } = clusterWith(bytes);
    state.keys = keys;
    await load(undefined, { masterLimits: [12e6, 12e6, 10e6] });
    return state.ring.maxmemory!.bytes;
  };
  assertEquals(await limitAfter(12e6), 34e6);
  assertEquals(await limitAfter(20e6), 20e6, "the user has chosen this limit for the whole");
  assertEquals(await limitAfter(12e6, 1), 12e6, "the cluster has keys of its own");
});

Deno.test("an interrupted load leaves maxmemory in place, and its repetition makes room", async () => {
  const { state, load } = clusterWith(1e6);
  const interrupted = () => {
    Object.assign(state, { keys: 5, usedBytes: 1.8e6 });
    throw new Error("interrupted");
  };
  await assertRejects(() => load(interrupted), Error, "interrupted");
  assertEquals(state.ring.maxmemory!.bytes, 1e6);
  await load();
  assertEquals([state.ring.maxmemory!.bytes, state.ring.maxmemorySuspendedAtMs], [2e6, undefined]);
});

Deno.test("a load fails if keys are evicted after its lease has lapsed", async () => {
  const { state, clock, load } = clusterWith(1e6);
  const lapsing = async () => {
    await clock.sleep(SUSPENSION_MS);
    state.evictedKeys = 3;
  };
  await assertRejects(() => load(lapsing), KvError, "at least 3 keys were evicted");
});

Deno.test("a load succeeds beside evictions that were in flight when it took its lease", async () => {
  const { state, load } = clusterWith(1e6);
  await load(() => state.evictedKeys = 3);
  assertEquals(state.ring.maxmemorySuspendedAtMs, undefined);
});

Deno.test("a load renews its lease until it ends", async () => {
  const { state, client, clock } = clusterWith(1e6);
  const renewalsIn = async (ms: number) => {
    const before = state.changes;
    clock.advance(ms);
    await settled();
    return state.changes - before;
  };
  {
    using lease = new LoadLease({ client, clock });
    assert(await lease.take());
    assertEquals(await renewalsIn(SUSPENSION_RENEWAL_MS), 1);
  }
  assertEquals(await renewalsIn(SUSPENSION_MS), 0);
});
