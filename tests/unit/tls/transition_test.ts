/** The stages of turning TLS on, and whom a process in its transition calls without TLS. */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { UnreachableError } from "../../../core/platform/errors.ts";
import type { Clock } from "../../../core/platform/ports.ts";
import { systemClock } from "../../../core/platform/system.ts";
import { type TlsMode, type TlsStage, TlsTransition } from "../../../core/tls/transition.ts";
import { ringFromJson, ringToJson } from "../../../core/ring/document.ts";
import { createRing, type Ring } from "../../../core/ring/ring.ts";
import { followTlsStage, nextTlsStage, withoutReopening, withTlsStage } from "../../../core/ring/tls.ts";
import { routing } from "../../../core/rpc/messages.ts";
import { type Calls, MixedCalls } from "../../../core/rpc/mixed_calls.ts";
import { Told } from "../client/insight_world.ts";

const BLANK = createRing({ msn: 13, hash: "fnv1a32", levels: 2 }, "cluster", "writer", "nonce");

Deno.test("transition: the stage follows from the modes of all servers", () => {
  const cases: [TlsStage | undefined, (TlsMode | undefined)[], TlsStage | undefined][] = [
    [undefined, ["transition", "off", undefined], "transition"],
    [undefined, ["only", "only"], "only"],
    // One machine was given --tls alone, by mistake. The transition must stay possible.
    [undefined, ["only", undefined, undefined], undefined],
    ["transition", ["transition", "transition"], "transition"],
    ["transition", ["only", "transition"], "transition"],
    ["transition", ["only", undefined], "transition"],
    ["transition", ["only", "only"], "ending"],
    ["transition", ["clients", "transition"], "ending"],
    ["transition", ["off", "off"], undefined],
    ["ending", ["clients", "transition"], "ending"],
    ["ending", ["clients", undefined], "ending"],
    ["ending", ["only", "only"], "clients"],
    ["clients", ["transition", "off"], "clients"],
    ["clients", ["only", "clients"], "clients"],
    ["clients", ["only", "only"], "only"],
    ["only", ["transition", "transition"], "only"],
    ["only", ["off", undefined], "only"],
  ];
  for (const [stage, modes, next] of cases) {
    assertEquals(nextTlsStage(stage, modes), next, `${stage}: ${modes}`);
  }
});

Deno.test("transition: the ring stores the stage, but only in place of the expected one", () => {
  const ending = withTlsStage(BLANK, { from: undefined, to: "ending" }) as Ring;
  assertEquals(ringFromJson(ringToJson(ending)).tls, { stage: "ending", endId: "nonce" });
  assertMatch(withTlsStage(ending, { from: undefined, to: "transition" }) as string, /has just changed/);
});

Deno.test("transition: an accepted ring does not reopen one that the master knows to be over", () => {
  const cases: [TlsStage | undefined, TlsMode, TlsStage | undefined][] = [
    [undefined, "only", "only"],
    [undefined, "clients", "ending"],
    [undefined, "transition", undefined],
    [undefined, "off", undefined],
    ["transition", "only", "ending"],
    ["transition", "transition", "transition"],
    ["ending", "only", "ending"],
  ];
  for (const [stage, own, stored] of cases) {
    const ring = { ...BLANK, tls: stage && { stage } };
    assertEquals(withoutReopening(ring, own).tls?.stage, stored, `${stage}: ${own}`);
  }
});

Deno.test("transition: only a ring with members opens it, and no ring reopens it", () => {
  const transition = new TlsTransition();
  const { ring } = new Told();
  const stateAfter = (ring: Ring) => {
    followTlsStage({ transition }, ring);
    return [transition.isOpen, transition.hasEnded, transition.hasPlainClients];
  };
  assertEquals(stateAfter(BLANK), [false, false, false]);
  assertEquals(stateAfter(ring), [true, false, true]);
  assertEquals(stateAfter({ ...ring, tls: { stage: "ending" } }), [false, true, true]);
  assertEquals(stateAfter(ring), [false, true, true]);
  assertEquals(stateAfter({ ...ring, tls: { stage: "of a later release" } }), [false, true, false]);
});

/** Mixed calls over two transports that only record their use. */
function recorded(probe: () => Promise<boolean | undefined>) {
  const used: string[] = [];
  const failing = new Set<string>();
  const calls = (name: string) =>
    ({
      call() {
        used.push(name);
        return failing.has(name) ? Promise.reject(new UnreachableError("gone")) : Promise.resolve({});
      },
      stream: () => ({
        send: () => used.push(`${name} stream`) > 0,
        end() {},
        cancel: () => used.push("cancel"),
      }),
      close: () => used.push(`close ${name}`),
    }) as unknown as Calls;
  // Only a timeout of 1 ms ever passes, so a slow machine changes nothing.
  const clock = {
    monotonicMs: () => 0,
    after: (ms: number, then: () => void) => ms === 1 ? systemClock.after(ms, then) : () => {},
  } as Clock;
  const transition = new TlsTransition();
  const mixed = new MixedCalls(calls("tls"), calls("plain"), transition, clock, probe);
  return {
    used,
    failing,
    transition,
    mixed,
    ping: (timeoutMs = 1000) => mixed.call("a:1", routing.ping, {}, timeoutMs),
  };
}

Deno.test("transition: a server is called without TLS only while it is known to have none", async () => {
  const answers = [undefined, false, true];
  const { used, failing, ping } = recorded(() => Promise.resolve(answers.shift()));
  await ping();
  await ping();
  failing.add("plain");
  await assertRejects(() => ping());
  await ping();
  await ping();
  assertEquals(used, ["tls", "plain", "plain", "tls", "tls"]);
});

Deno.test("transition: after the end nothing goes without TLS, whatever a server answers", async () => {
  const { used, transition, ping } = recorded(() => Promise.resolve(false));
  await ping();
  transition.advanceTo("ending");
  await ping();
  assertEquals(used, ["plain", "close plain", "tls"]);
});

Deno.test("transition: a stream holds its requests during the probe, and drops them if it is cancelled", async () => {
  const { used, mixed, ping } = recorded(() => Promise.resolve(false));
  const [kept, cancelled] = [1, 2].map(() =>
    mixed.stream("a:1", routing.watchRing, { message() {}, closed: () => void used.push("closed") })
  );
  assert(kept!.send({ aboveVersion: 0 }) && cancelled!.send({ aboveVersion: 0 }));
  cancelled!.cancel();
  assertEquals(used, []);
  await ping();
  assertEquals(used.toSorted(), ["closed", "plain", "plain stream"]);
});

Deno.test("transition: a call times out during a slow probe, whose answer serves the next call", async () => {
  const probe = Promise.withResolvers<boolean>();
  const { used, ping } = recorded(() => probe.promise);
  await assertRejects(() => ping(1), UnreachableError, "timed out");
  probe.resolve(false);
  await ping();
  assertEquals(used, ["plain"]);
});
