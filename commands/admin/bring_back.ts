/** `kv admin bring-back`: writes the keys of a quarantined replica again, where no client has changed them since. */

import { type OldWrite, readQuarantine } from "./quarantine.ts";
import { confirmed } from "./steps.ts";
import { cappedTtlMs, clusterLimits, keyName, type Limits, limitViolation } from "../bulk/limits.ts";
import { inBatches } from "../bulk/put.ts";
import { type Context, ExitCode, exitCodeOf, printResult } from "../framework/command.ts";
import { type Io, oneLine } from "../framework/io.ts";
import type { Client, Versioned, WriteOptions } from "../../core/client/api.ts";
import { countOf } from "../status/cluster_view.ts";
import { KvError, messageOf } from "../../core/platform/errors.ts";
import { systemClock } from "../../core/platform/system.ts";
import { jsonField } from "../../core/platform/text.ts";
import { fnv1a32, slotOf } from "../../core/ring/keys.ts";
import { lastSharedVersion } from "../../core/ring/ring.ts";

/** The command writes the key under a condition, or leaves it as it is for a reason. */
type Plan = Planned | OldWrite & { readonly why: "same" | "absent" | "newer" };
type Planned = OldWrite & { readonly condition: WriteOptions };

interface Failed {
  readonly key: Uint8Array;
  readonly error: unknown;
}

/** Two expiry times that are this close count as the same: a TTL passes through several clocks. */
const SAME_EXPIRY_MS = 10_000;
const FAILURES_LISTED_MAX = 100;

export async function bringBack(context: Context): Promise<number> {
  const { io, args: [path], flags, connect } = context;
  const { writes, unreadable, otherKeys } = readQuarantine(path!);
  const client = await connect();
  const limits = await clusterLimits(client);
  const plans = await forEachKey(writes, (write) => planOf(client, limits, write, flags.boolean("absent")));
  const planned = plans.flatMap((plan) => "condition" in plan ? [plan] : []);
  const kept = (why: string, of = plans) => of.filter((plan) => "why" in plan && plan.why === why);
  const failed = (of: readonly (Plan | Failed)[]) => of.flatMap((plan) => "error" in plan ? [plan] : []);
  const ifAny = (count: number, what: string) => count === 0 ? [] : [`${countOf(count, "key")} ${what}`];
  const explanation = [
    `${countOf(planned.length, "key")} of ${writes.length} in aside/ will be written again.`,
    `${countOf(kept("newer").length, "key")} stay as they are: a client has written them since.`,
    `${
      countOf(kept("absent").length, "key")
    } do not exist now, perhaps because a client has deleted them since. ` +
    "Add --absent to bring them back.",
    ...ifAny(failed(plans).length, `cannot be brought back, such as ${failureText(failed(plans)[0])}`),
    ...ifAny(otherKeys, "cannot be brought back: only strings of Redis' database 0 can."),
    ...ifAny(
      unreadable.length,
      "cannot be brought back: their values were corrupt when the file was written.",
    ),
    ...unreadable.slice(0, FAILURES_LISTED_MAX).map((key) => `  corrupt: ${keyName(key)}`),
  ].join("\n");
  if (planned.length > 0 && !await confirmed(context, explanation)) return ExitCode.notFound;
  if (planned.length === 0) io.err(explanation);
  const done = await forEachKey(planned, (plan) => carryOut(client, plan));
  const left = [...kept("newer"), ...kept("newer", done), ...kept("absent")].map(({ key }) => key);
  const broughtBack = done.filter((plan) => "condition" in plan).length;
  const text = left.map((key) => `as it is: ${oneLine(key)}\n`).join("");
  const document = { broughtBack, left: left.map((key) => jsonField("key", key)) };
  printResult(context, document, `${text}${countOf(broughtBack, "key")} brought back\n`);
  return report(io, failed([...plans, ...done]), broughtBack > 0);
}

function failureText(failed: Failed | undefined): string {
  return failed === undefined ? "" : `${keyName(failed.key)}: ${messageOf(failed.error)}`;
}

/** Names the keys that failed. Returns the exit code. */
function report(io: Io, failed: readonly Failed[], hasWritten: boolean): number {
  for (const each of failed.slice(0, FAILURES_LISTED_MAX)) io.err(failureText(each));
  if (failed.length === 0) return ExitCode.done;
  io.err(
    `${countOf(failed.length, "key")} failed. Remove the cause (see kv status), and run the command again`,
  );
  const codes = failed.map(({ error }) => exitCodeOf(error));
  if (codes.includes(ExitCode.outcomeUnknown)) return ExitCode.outcomeUnknown;
  return hasWritten ? ExitCode.unfinished : codes[0]!;
}

/** The value and the remaining TTL of a write; undefined for a delete, or if it has expired. */
function effectNow({ value, expiresMs }: OldWrite): Omit<Versioned, "version"> | undefined {
  if (value === undefined || expiresMs === undefined) return value && { value };
  const ttlMs = cappedTtlMs(expiresMs - systemClock.wallMs());
  return ttlMs > 0 ? { value, ttlMs } : undefined;
}

async function planOf(client: Client, limits: Limits, write: OldWrite, withAbsent: boolean): Promise<Plan> {
  const { key, version, lastEpoch } = write;
  const { slots, settings } = await client.ring();
  const shared = lastSharedVersion(slots[slotOf(fnv1a32(key), settings.msn)]!, lastEpoch);
  const present = await client.get(key);
  const old = effectNow(write);
  if (isSame(old, present) || present?.version === version) return { ...write, why: "same" };
  if (present === undefined && !withAbsent) return { ...write, why: "absent" };
  if (present !== undefined && present.version > Math.min(shared, version)) return { ...write, why: "newer" };
  const violation = old && limitViolation(limits, { keyBytes: key.length, valueBytes: old.value.length });
  if (violation !== undefined) throw new KvError("too-large", violation);
  return { ...write, condition: present === undefined ? { ifAbsent: true } : { ifVersion: present.version } };
}

/** An older kv wrote no TTLs into the files, so a write without one does not remove the TTL of an equal value. */
function isSame(old: Omit<Versioned, "version"> | undefined, present: Versioned | undefined): boolean {
  if (old === undefined || present === undefined) return old === present;
  if (Buffer.compare(old.value, present.value) !== 0) return false;
  return old.ttlMs === undefined || Math.abs(old.ttlMs - (present.ttlMs ?? Infinity)) <= SAME_EXPIRY_MS;
}

/** Resolves with the plan, or with another one if a client has written the key meanwhile. */
async function carryOut(client: Client, plan: Planned): Promise<Plan> {
  const { condition, ...write } = plan;
  const old = effectNow(write);
  if (old === undefined && condition.ifAbsent) return { ...write, why: "same" };
  const { outcome } = old === undefined ? await client.delete(write.key, condition) : await client.put(
    write.key,
    old.value,
    old.ttlMs === undefined ? condition : { ...condition, ttlMs: old.ttlMs },
  );
  return outcome === "condition-failed" ? { ...write, why: "newer" } : plan;
}

/** Gives a result for every key. A key that fails does not hold back the others. */
async function forEachKey<W extends OldWrite>(all: readonly W[], work: (each: W) => Promise<Plan>) {
  const results: (Plan | Failed)[] = [];
  const attempt = (each: W) => work(each).catch((error: unknown) => ({ key: each.key, error }));
  const isOutage = (each: Plan | Failed) => "error" in each && exitCodeOf(each.error) !== ExitCode.usage;
  for (const batch of inBatches(all, ({ value }) => value?.length ?? 0)) {
    const settled = await Promise.all(batch.map(attempt));
    results.push(...settled);
    // Every further batch would only wait for its timeout.
    if (settled.every(isOutage)) break;
  }
  const error = new KvError("unavailable", "not attempted, because the keys before it failed");
  return [...results, ...all.slice(results.length).map(({ key }) => ({ key, error }))];
}
