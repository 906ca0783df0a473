/** One run of a batch: executes its commands on an overlay, within one turn, and says what became of each. */

import { Abort, type Context, Refusal } from "../keyspace/context.ts";
import { groupOf } from "../keyspace/groups.ts";
import { ScriptMissing } from "../keyspace/redis/command.ts";
import type { RowName } from "../keyspace/rows.ts";
import { bytesFromBinary } from "../platform/bytes.ts";
import { KvError, messageOf } from "../platform/errors.ts";
import { KEY_BYTES_MAX } from "../platform/limits.ts";
import { rangeOf } from "../ring/keys.ts";
import { errorToDetail } from "../rpc/errors.ts";
import type { Claim, KeyAccess } from "./access.ts";
import type { Atomic, Batch, Subscribers } from "./batch.ts";
import { NAME_BYTES_MAX } from "./holding.ts";
import { type Name, slotOfName } from "./names.ts";
import { type Miss, MISSED, type RunHooks, RunRows } from "./run_rows.ts";
import type { SlotParts } from "./slot.ts";
import type { CommandResult, NotDone } from "../../proto/gen/kv/v1/txn.ts";

/** The work of one command, in units of about a microsecond. A run does not yield, and must end well within a lease. */
export const COMMAND_UNITS_MAX = 300_000;
/** After this much work the rest of a batch is not done, so that other clients get their turn. */
const BATCH_UNITS = 10_000;
/** What one record may hold, with the reply. So a record fits into a replication batch, and into an exchange. */
export const RECORD_BYTES_MAX = 3 << 20;
export const RECORD_ROWS_MAX = 16_384;
/** The replies of a batch that logs none. */
export const REPLY_BYTES_MAX = 32 << 20;

/** Ends a command that belongs at another slot. */
class Redirect extends Abort {
  constructor(readonly slot: number) {
    super("redirected");
  }
}

/** Runs are deterministic but for `Context.random`: budgets count work, not time. */
export class Run implements RunHooks {
  readonly rows: RunRows;
  readonly results: CommandResult[] = [];
  /** To be sent when the run's record has committed. */
  readonly messages: ((subscribers: Subscribers) => void)[] = [];
  /** Of the commands that are not done because of them. */
  readonly misses: Miss[] = [];
  readonly missedClaims: Claim[] = [];
  /** Of the commands that are done. */
  readonly claims: Claim[] = [];
  readonly isReadOnly: boolean;
  readonly reserves: boolean;
  #replyBytes = 0;
  #units = 0;
  #unitsMax = 0;
  #command: Atomic | undefined;
  readonly #context: Context;

  /** @param ages those of the commands */
  constructor(
    private readonly parts: SlotParts,
    private readonly access: KeyAccess,
    private readonly batch: Batch,
    private readonly ages: readonly number[],
    readonly priority: number,
  ) {
    this.isReadOnly = batch.kind === "read" || batch.kind === "reserve";
    this.reserves = batch.kind === "reserve";
    this.rows = new RunRows(parts, access, this);
    this.#context = this.#newContext();
  }

  get caller(): Batch["caller"] {
    return this.batch.caller;
  }

  get hasEffects(): boolean {
    return this.rows.overlay.size > 0 || this.messages.length > 0;
  }

  /** Throws KvError if the slot's storage cannot be read. */
  execute(): this {
    /** A command that is not done holds back the later ones of its connection. */
    const heldBack = new Set<number>();
    for (const [i, command] of this.batch.commands.entries()) {
      const mustWait = heldBack.has(command.connection) || this.#units > BATCH_UNITS;
      const result = mustWait ? {} : this.#attempt(command);
      if ("result" in result) this.results.push(result);
      else {
        heldBack.add(command.connection);
        const notDone = { age: this.ages[i]!, needsScript: false, ...result };
        this.results.push({ result: { $case: "notDone", notDone } });
      }
    }
    return this;
  }

  spend(units: number): void {
    if ((this.#units += units) <= this.#unitsMax) return;
    const limit = `the limit of ${COMMAND_UNITS_MAX} units of work (about ${COMMAND_UNITS_MAX / 1000} ms)`;
    throw new Refusal("too-large", `the command exceeds ${limit}; split it into smaller ones`);
  }

  /** A script that touches an undeclared key of its first key's group runs at the group's home, which asks for all of it. */
  nameFor(key: RowName): Name {
    const { owner, config: { msn }, clock } = this.parts;
    const group = groupOf(key);
    if (group === undefined) return key;
    if (this.access.holder.isHot(group) && this.#command!.keys.includes(key)) return group;
    const { keys, stay } = this.#command!;
    if (keys[0] === undefined || keys.includes(key) || groupOf(keys[0]) !== group) return key;
    const { from, until } = rangeOf(bytesFromBinary(group.slice(1)));
    if (this.caller.refusalOfAll(from, until) !== undefined) return key;
    const home = slotOfName(group, msn);
    if (home !== owner.slot && !stay) throw new Redirect(home);
    if (home !== owner.slot) return key;
    this.access.holder.heat(group, clock.monotonicMs());
    return group;
  }

  /** Runs one command. Unless it is done, it leaves no effect. */
  #attempt(command: Atomic): Required<CommandResult> | Partial<NotDone> {
    const slot = command.stay ? undefined : this.#betterSlot(command);
    if (slot !== undefined) return { slot };
    const { rows, messages } = this;
    const [messageCount, isFirst] = [messages.length, this.#replyBytes === 0 && !this.hasEffects];
    this.#command = command;
    this.#unitsMax = this.#units + COMMAND_UNITS_MAX;
    rows.next();
    let outcome: Uint8Array | Abort;
    try {
      outcome = command.run(this.#context, () => rows.claims.keys());
    } catch (error) {
      // The storage has failed, which concerns the whole batch.
      if (error instanceof KvError) throw error;
      // A trial has read wrong values, so it may fail in any way.
      outcome = error instanceof Abort ? error : rows.misses.length > 0 ? MISSED : this.#bug(error);
    }
    const overflow = outcome instanceof Uint8Array ? this.#overflow(outcome.length) : undefined;
    if (outcome instanceof Uint8Array && rows.misses.length === 0 && overflow === undefined) {
      this.#replyBytes += outcome.length + 8;
      for (const claim of rows.claims.values()) this.claims.push(claim);
      return { result: { $case: "done", done: outcome } };
    }
    rows.overlay.rollBack();
    messages.length = messageCount;
    if (outcome instanceof Redirect) return { slot: outcome.slot };
    if (outcome instanceof ScriptMissing) return { needsScript: true };
    if (rows.misses.length > 0) return this.#missed();
    if (outcome instanceof Refusal) return refused(outcome.code, outcome.message);
    // It may fit into a record of its own.
    return overflow !== undefined && isFirst ? refused("too-large", overflow) : {};
  }

  /** A bug in a command costs that command, not its batch or its node. */
  #bug(error: unknown): Refusal {
    this.parts.log("error", "a command has failed, which is a bug in kv", {
      error: (error as Error).stack ?? error,
    });
    return new Refusal("internal", `internal error: ${messageOf(error)}`);
  }

  #missed(): Required<CommandResult> | Partial<NotDone> {
    const claims = [...this.rows.claims.values()];
    const bytes = new Map<number, number>();
    for (const { slot, name } of claims) bytes.set(slot, (bytes.get(slot) ?? 0) + name.length);
    bytes.delete(this.parts.owner.slot);
    if (claims.length > RECORD_ROWS_MAX || bytes.values().some((sum) => sum > NAME_BYTES_MAX)) {
      const limit = `${RECORD_ROWS_MAX} keys, or ${NAME_BYTES_MAX} bytes of key names in one slot`;
      return refused("too-large", `the command touches more than ${limit}`);
    }
    for (const miss of this.rows.misses) this.misses.push(miss);
    for (const claim of claims) this.missedClaims.push(claim);
    return {};
  }

  /** The limit that the run exceeds with this further reply, if any. */
  #overflow(replyBytes: number): string | undefined {
    const { overlay } = this.rows;
    const replies = this.#replyBytes + replyBytes;
    if (replies > REPLY_BYTES_MAX) return `the reply exceeds the limit of ${REPLY_BYTES_MAX} bytes`;
    if (overlay.size > RECORD_ROWS_MAX) {
      return `the command changes more than ${RECORD_ROWS_MAX} rows (keys and pages)`;
    }
    const logged = overlay.bytes + (this.batch.kind === "write" && this.hasEffects ? replies : 0);
    if (logged <= RECORD_BYTES_MAX) return undefined;
    return `the command's changes and reply exceed the limit of ${RECORD_BYTES_MAX} bytes`;
  }

  /** Any slot can run any command. It is cheaper where its keys are. */
  #betterSlot({ keys }: Atomic): number | undefined {
    const { owner: { slot: here }, config: { msn } } = this.parts;
    const { grantor, holder } = this.access;
    if (keys.length === 0) return undefined;
    const group = groupOf(keys[0]!);
    if (group !== undefined && holder.isHot(group)) return undefined;
    let [lowest, hasAny] = [Infinity, false];
    for (const key of keys) {
      const slot = slotOfName(key, msn);
      const delegation = slot === here ? grantor.delegationOf(key) : undefined;
      if (delegation?.endLsn === Infinity) return delegation.holder;
      hasAny ||= slot === here || holder.find(slot)?.has(key) === true;
      lowest = Math.min(lowest, slot);
    }
    return hasAny || group !== undefined && slotOfName(group, msn) === here ? undefined : lowest;
  }

  #newContext(): Context {
    const { clock, config, random, subscribers } = this.parts;
    return {
      rows: this.rows,
      limits: config,
      nowMs: Math.floor(clock.wallMs()),
      random: () => random.number(),
      spend: (units) => this.spend(units),
      publish: (channel, message, isSharded) => {
        if (this.isReadOnly) throw new Refusal("invalid", "the command publishes, but was sent as a read");
        if (channel.length > KEY_BYTES_MAX) {
          throw new Refusal(
            "too-large",
            `the channel has ${channel.length} bytes, over the limit of ${KEY_BYTES_MAX}`,
          );
        }
        const refusal = this.caller.refusal("write", bytesFromBinary(channel));
        if (refusal !== undefined) {
          throw new Refusal("forbidden", `a channel has the rights of a key of its name: ${refusal.message}`);
        }
        this.spend(2 + (message.length >> 8));
        this.messages.push((to) => to.publish(channel, message, isSharded));
        return subscribers().count(channel, isSharded);
      },
      notify: (kind, event, space, key) => {
        if (subscribers().wants(kind)) this.messages.push((to) => to.notify(kind, event, space, key));
      },
      retryAfter: (ready) => {
        let isReady = false;
        void ready.catch(() => {}).then(() => (isReady = true, this.parts.wake()));
        this.rows.misses.push(() => isReady);
        throw MISSED;
      },
    };
  }
}

function refused(code: Refusal["code"], message: string): Required<CommandResult> {
  return {
    result: { $case: "refused", refused: errorToDetail(new KvError(code, `${message}; nothing was done`)) },
  };
}
