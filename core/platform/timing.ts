/** Times that several subsystems rely on together, and the relations between them. */

import { assert } from "./assert.ts";

/** The timeout of a small call between servers, or from a client for the ring. */
export const RPC_TIMEOUT_MS = 1000;

/** An owner sends this many heartbeats per lease. */
export const HEARTBEATS_PER_LEASE = 4;
/** The largest fraction by which the rates of two machines' clocks are assumed to differ. */
export const CLOCK_DRIFT = 0.1;
/** Wall clocks that differ by no more than this count as synchronized: a key keeps its Unix expiry time between them. */
export const SKEW_MS = 50;
/** The share of a lease that the owner relies on. */
export const LEASE_SHARE = 0.8;

/** A disk may count as slow if its fsyncs take this long, by a mean in which the long ones weigh more. */
export const SLOW_SYNC_MS = 100;

/** How long the first attempt at a hand-over holds off the slot's writes, for those in flight to commit. */
export const SUCCESSOR_WAIT_MS = 80;
/** How much longer the writes are held off, for the master to make the hand-over. */
export const PROPOSAL_HOLD_MS = 20;
/** How long both ends keep a snapshot whose stream broke, so that it can resume. */
export const RESUME_MS = 60_000;
/** How long an operation waits at a node for its slot to be served, before its client is told to retry. */
export const UNSERVED_WAIT_MS = 250;
/** A slot that has waited this long for a replica counts as unavailable. Under load, shorter waits are normal. */
export const OUTAGE_MS = 3000;

assert(LEASE_SHARE * (1 + CLOCK_DRIFT) <= 1 - CLOCK_DRIFT, "an owner's lease ends before its follower's");
assert(LEASE_SHARE * HEARTBEATS_PER_LEASE > 2, "a lease survives a lost heartbeat");
assert(SUCCESSOR_WAIT_MS + PROPOSAL_HOLD_MS < UNSERVED_WAIT_MS, "an operation outwaits a prompt hand-over");

/** After this time without a cut, large commands pause so that a snapshot gets one. */
export const CUT_PATIENCE_MS = 5000;

/** How long a restarted owner waits for silent in-sync replicas, with `waitForCopiesMs: auto`. */
export const AUTO_WAIT_FOR_COPIES_MS = 30_000;
