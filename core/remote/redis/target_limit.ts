/** The export's side of the lease that suspends `maxmemory` at a target that is kv. See ../../node/eviction/README.md. */

import { RedisConnection } from "./connection.ts";
import { RedisError } from "./error.ts";
import { serverFacts } from "./layout.ts";
import type { TargetOptions } from "./target.ts";
import { KvError, messageOf } from "../../platform/errors.ts";
import type { Cancel } from "../../platform/ports.ts";
import { duration } from "../../platform/quantities.ts";
import { Serial } from "../../platform/serial.ts";
import { systemClock } from "../../platform/system.ts";
import { MAXMEMORY_SUSPENDED, SUSPENSION_MS, SUSPENSION_RENEWAL_MS } from "../../ring/maxmemory.ts";

/** A renewal that gets no reply leaves time for another. */
const SILENCE_MS = 2 * SUSPENSION_RENEWAL_MS;
/** The export does not wait longer to end the lease, since that runs out by itself. */
const RELEASE_MS = 3000;

/** One object serves all attempts of an export. It has its own connection, so that no renewal waits behind the copy. */
export class LimitLease implements AsyncDisposable {
  /** Whether the target has granted the lease. It also does so while it has no limit. */
  isHeld = false;
  /** Whether no renewal follows, because the target has refused the lease or the export has ended. */
  #isOver = false;
  #redis: RedisConnection | undefined;
  #cancelRenewal: Cancel | undefined;
  readonly #requests = new Serial();
  readonly #closing = new AbortController();
  /** Why the last renewal has failed, if it has. */
  #problem: string | undefined;

  constructor(
    private readonly target: Pick<TargetOptions, "endpoint" | "nodes">,
    private readonly warn: (text: string) => void,
  ) {}

  /** Takes or renews the lease, and keeps renewing it. A failure is only a warning: the copy notices any eviction. */
  async hold(): Promise<void> {
    this.#cancelRenewal?.();
    await this.#requests.run(() => this.#renew());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const wasHeld = this.isHeld;
    this.#isOver = true;
    this.#cancelRenewal?.();
    using cleanup = new DisposableStack();
    cleanup.defer(() => this.#closing.abort());
    cleanup.defer(systemClock.after(RELEASE_MS, () => this.#closing.abort()));
    if (!wasHeld) return;
    try {
      await this.#requests.run(() => this.#send("no"));
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
      this.warn(`the target may ignore its maxmemory for another ${duration(SUSPENSION_MS)}`);
    }
  }

  async #renew(): Promise<void> {
    if (this.#isOver) return;
    try {
      await this.#send("yes");
      this.isHeld = true;
      this.#problem = undefined;
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
      await this.#report(error);
    }
    if (this.#isOver) return;
    this.#cancelRenewal?.();
    this.#cancelRenewal = systemClock.after(SUSPENSION_RENEWAL_MS, () => void this.hold());
  }

  async #report(error: KvError): Promise<void> {
    if (this.#isOver || this.#problem === messageOf(error)) return;
    this.#problem = messageOf(error);
    if (this.isHeld || !(error instanceof RedisError && error.isRefusal) || this.#redis === undefined) {
      return this.warn(`the target's maxmemory may take effect during the copy: ${this.#problem}`);
    }
    this.#isOver = true;
    const facts = await serverFacts(this.#redis, "memory").catch(() => undefined);
    if (facts?.get("maxmemory") === "0") return;
    const needs = "Suspending it needs an admin's login";
    this.warn(`the target's maxmemory stays in force: ${this.#problem}. ${needs}`);
  }

  async #send(word: "yes" | "no"): Promise<void> {
    const { endpoint, nodes } = this.target;
    const { signal } = this.#closing;
    try {
      this.#redis ??= await RedisConnection.open(
        endpoint,
        (await nodes.shards(signal))?.[0] ?? endpoint,
        SILENCE_MS,
        signal,
      );
      await this.#redis.send("CONFIG", "SET", MAXMEMORY_SUSPENDED, word);
    } catch (error) {
      if (!(error instanceof RedisError)) {
        this.#redis?.[Symbol.dispose]();
        this.#redis = undefined;
      }
      throw error;
    }
  }
}
