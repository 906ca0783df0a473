/**
 * Keeps the newest ring. It follows one server: takes the stream of its rings, and pings it when that is silent. If that
 * server fails, it follows the next one. While operations need a newer ring, it asks others, too.
 *
 * The order is: the addresses that the client was given (masters, active or waiting), then the members of the last ring.
 * While it follows a data node it looks for a master again and again. If nobody answers, the last ring stays, and reads
 * and writes go on with it.
 */

import { closedError } from "./abort.ts";
import type { ClientOptions } from "./api.ts";
import { known } from "../platform/assert.ts";
import { KvError, messageOf, UnreachableError } from "../platform/errors.ts";
import type { Address, Cancel, Outgoing } from "../platform/ports.ts";
import { backoffMs } from "../platform/system.ts";
import { ringFromMessage } from "../ring/document.ts";
import { isBlank, membersOf, type Ring } from "../ring/ring.ts";
import { routing } from "../rpc/messages.ts";
import type { Ring as RingMessage } from "../../proto/gen/kv/v1/ring.ts";

const PING_PERIOD_MS = 300;
const CALL_TIMEOUT_MS = 1000;
/** The stream brings something each 10 s. A busy server may be late: pings would make it later still. */
const SILENT_MS = 25_000;
/** While operations need a new ring, the server that should bring it is pinged after this silence. */
const SILENT_MS_IN_NEED = 1000;
/** While a data node is followed, every fourth check also looks for a master. */
const CHECKS_PER_LOOK = 4;

export interface RingListener {
  /** Somebody waits for a newer ring. */
  readonly needsRing: boolean;
  /** Called for every newer ring, at once. */
  ringChanged(ring: Ring): void;
  /** There is no ring yet, and no server lets this client in. Called again after each further round of tries. */
  noServer(error: KvError): void;
}

/** The server that is followed at present. */
class Followed {
  stream: Outgoing<unknown> | undefined = undefined;
  /** When it last sent or answered something. */
  heardMs = -Infinity;
  /** Undefined: it has not been asked yet, because a command that ends soon need not know. */
  isMaster: boolean | undefined = undefined;
  checks = 0;
  checking = false;

  constructor(readonly address: Address) {}
}

export class RingSource {
  #current: Ring | undefined = undefined;
  #followed: Followed | undefined = undefined;
  /** Servers in a row that failed before they proved to be of use. */
  #failures = 0;
  /** Counts the latest of these failures in a row for which nothing listened at the address. */
  #absent = 0;
  #lastError: unknown = undefined;
  /** For messages: the cluster was replaced by another one, as it seems. */
  stranger = "";
  #pause: Cancel | undefined = undefined;
  readonly #asking = new Map<Address, Promise<void>>();
  #closed = false;
  #checks: Cancel | undefined = undefined;
  #listener: RingListener | undefined = undefined;
  /** Since when the listener needs a newer ring; Infinity: it does not. */
  #neededMs = Infinity;
  /** Callers that wait for the first ring. */
  readonly #waiters = new Set<Pick<PromiseWithResolvers<Ring>, "resolve" | "reject">>();

  constructor(private readonly options: ClientOptions) {
    if (options.masters.length > 0) return;
    throw new KvError("invalid", "no address was given: name at least one server, as in 127.0.0.1:9666");
  }

  start(listener: RingListener): void {
    this.#listener = listener;
    const { clock, pingPeriodMs = PING_PERIOD_MS } = this.options;
    this.#checks = clock.every(pingPeriodMs, () => void this.#check());
    this.#follow(this.options.masters[0]!);
  }

  /** Its version never falls. */
  get current(): Ring | undefined {
    return this.#current;
  }

  /** Defined while no server of the client's cluster answers, and a server of another cluster does. */
  get replacement(): KvError | undefined {
    if (this.stranger === "" || this.#failures <= this.#servers().length) return undefined;
    return new KvError("unavailable", `no server of the cluster answers${this.stranger}`);
  }

  /** For messages: why there is no ring. */
  get trouble(): string {
    const names = this.options.masters.join(", ");
    const error = this.#lastError;
    if (error !== undefined && !(error instanceof UnreachableError)) return messageOf(error);
    const reason = this.#absent > 0 && error instanceof UnreachableError ? ` (${error.absence})` : "";
    return `no server answers at ${names}${reason}. Start a cluster with kv up, or give another address`;
  }

  /** The newest ring, or the first to come. Rejects with `unavailable` when the time limit passes. */
  async wait(timeoutMs: number): Promise<Ring> {
    if (this.#current !== undefined) return this.#current;
    if (this.#closed) throw closedError();
    let end = () => {};
    try {
      return await new Promise((resolve, reject) => {
        const waiter = { resolve, reject };
        this.#waiters.add(waiter);
        const giveUp = () => reject(new KvError("unavailable", this.trouble));
        const cancel = this.options.clock.after(timeoutMs, giveUp);
        end = () => {
          cancel();
          this.#waiters.delete(waiter);
        };
      });
    } finally {
      end();
    }
  }

  /** The newest ring, or else the first that any given address tells; undefined if none does. One that hangs delays nobody. */
  async find(timeoutMs: number): Promise<Ring | undefined> {
    if (this.#current !== undefined) return this.#current;
    const asked = Promise.all(this.options.masters.map((address) => this.ask(address, timeoutMs)));
    const first = this.wait(timeoutMs).catch(() => undefined);
    return await Promise.race([first, asked.then(() => this.#current)]);
  }

  /** Fetches the ring from `address`, or from the server that is followed. Never rejects; the listener is told. */
  async ask(address = this.#followed?.address, timeoutMs = CALL_TIMEOUT_MS): Promise<void> {
    if (address === undefined || this.#closed) return;
    const asking = this.#asking.get(address) ?? this.#fetch(address, timeoutMs);
    this.#asking.set(address, asking);
    await asking;
  }

  async #fetch(address: Address, timeoutMs: number): Promise<void> {
    try {
      this.#offer(await this.options.transport.call(address, routing.getRing, {}, timeoutMs), address);
    } catch (error) {
      this.options.log("debug", "no ring", { from: address, error: messageOf(error) });
    } finally {
      this.#asking.delete(address);
    }
  }

  close(): void {
    this.#closed = true;
    this.#checks?.();
    this.#leave();
    this.#rejectAll(closedError());
  }

  #offer(message: RingMessage, from: Address): void {
    // A beat of the stream has version 0.
    if (this.#closed || message.version === 0) return;
    // Such a server would ignore a TTL silently, and has no add, list or watch.
    if (message.copies === 0) {
      const advice = "upgrade the servers first, or use the client of their version";
      throw new KvError(
        "refused",
        `${from} runs an older version of kv than this client supports: ${advice}`,
      );
    }
    const before = this.#current;
    // A blank ring gives way to one that a master has accepted, not to that of a listed process.
    const mayChange = before === undefined || isBlank(before) && this.options.masters.includes(from);
    if (before?.clusterId !== message.clusterId && !mayChange) this.#refuse(message, from);
    if (message.version <= (before?.version ?? 0)) return;
    const ring = this.#current = ringFromMessage(message);
    for (const waiter of this.#waiters) waiter.resolve(ring);
    this.#listener?.ringChanged(ring);
  }

  #refuse({ clusterId }: RingMessage, from: Address): never {
    const what = `${from} belongs to another cluster, ${clusterId}. To use that, connect again`;
    if (this.stranger === "") this.options.log("warn", what);
    this.stranger = `. ${what}`;
    throw new KvError("refused", what);
  }

  #rejectAll(error: KvError): void {
    for (const waiter of this.#waiters) waiter.reject(error);
  }

  #follow(address: Address): void {
    this.#leave();
    const followed = new Followed(address);
    this.#followed = followed;
    const ifFollowed = (act: () => void) => {
      if (this.#followed === followed) act();
    };
    const stream = this.options.transport.stream(address, routing.watchRing, {
      message: (message) => ifFollowed(() => this.#receive(followed, message)),
      closed: (error) => ifFollowed(() => this.#failed(error ?? new Error(`${address} sends no more rings`))),
    });
    if (this.#followed !== followed) return stream.cancel();
    followed.stream = stream;
    stream.send({ aboveVersion: this.#current?.version ?? 0 });
  }

  #receive(followed: Followed, message: RingMessage): void {
    followed.heardMs = this.options.clock.monotonicMs();
    try {
      this.#offer(message, followed.address);
      this.#failures = 0;
      this.stranger = "";
    } catch (error) {
      this.#failed(error);
    }
  }

  /** Pings the server if it is silent. While it is no master, looks for one now and then. */
  async #check(): Promise<void> {
    const followed = this.#followed;
    if (followed === undefined || followed.checking) return;
    followed.checking = true;
    try {
      if (followed.isMaster === undefined || this.#isTooSilent(followed)) await this.#ping(followed);
      if (this.options.clock.monotonicMs() - this.#neededMs >= SILENT_MS_IN_NEED) void this.#askAnother();
      const looks = !followed.isMaster && ++followed.checks % CHECKS_PER_LOOK === 0;
      if (looks && this.#followed === followed) await this.#lookForMaster(followed);
    } catch (error) {
      if (this.#followed === followed) this.#failed(error);
    } finally {
      followed.checking = false;
    }
  }

  #isTooSilent({ heardMs }: Followed): boolean {
    const nowMs = this.options.clock.monotonicMs();
    this.#neededMs = this.#listener?.needsRing ? Math.min(this.#neededMs, nowMs) : Infinity;
    return nowMs - heardMs >= SILENT_MS || nowMs - Math.max(heardMs, this.#neededMs) >= SILENT_MS_IN_NEED;
  }

  /** A server that lives may be cut off from the others, and know no newer ring itself. */
  async #askAnother(): Promise<void> {
    const { transport, random } = this.options;
    const servers = this.#servers();
    const address = servers[random.below(servers.length)]!;
    const reply = await transport.call(address, routing.ping, {}, CALL_TIMEOUT_MS).catch(() => undefined);
    if ((reply?.ringVersion ?? 0) > (this.#current?.version ?? 0)) await this.ask(address);
  }

  async #ping(followed: Followed): Promise<void> {
    const { clock, transport } = this.options;
    const { address } = followed;
    const { role, ringVersion } = await transport.call(address, routing.ping, {}, CALL_TIMEOUT_MS);
    followed.heardMs = clock.monotonicMs();
    followed.isMaster = role === "master";
    if (ringVersion === 0 || ringVersion === this.#current?.version || this.#followed !== followed) return;
    // The stream should have brought a newer one already, but it may have been lost. A lower one may be of another cluster.
    this.#offer(await transport.call(address, routing.getRing, {}, CALL_TIMEOUT_MS), address);
  }

  /** Goes back to the first given address where a master answers. */
  async #lookForMaster(followed: Followed): Promise<void> {
    for (const address of this.options.masters) {
      if (address === followed.address) continue;
      const reply = await this.options.transport.call(address, routing.ping, {}, CALL_TIMEOUT_MS)
        .catch(() => undefined);
      if (this.#followed !== followed) return;
      if (reply?.role !== "master") continue;
      this.options.log("debug", "a master answers again", { address });
      return this.#follow(address);
    }
  }

  /** Changes over to the next server; after each of them has failed, with a pause. */
  #failed(error: unknown): void {
    const failed = known(this.#followed, "the server that has failed").address;
    this.#leave();
    this.#lastError = error;
    this.#failures++;
    this.#absent = error instanceof UnreachableError && error.absence !== undefined ? this.#absent + 1 : 0;
    const servers = this.#servers();
    const next = servers[(servers.indexOf(failed) + 1) % servers.length]!;
    if (this.#failures <= 1 && next !== failed) {
      this.options.log("debug", "changing over", { from: failed, to: next, error: messageOf(error) });
    }
    const rounds = Math.floor(this.#failures / servers.length);
    const pauseMs = this.#failures % servers.length === 0 ? backoffMs(rounds, this.options.random) : 0;
    this.#pause = this.options.clock.after(pauseMs, () => this.#follow(next));
    if (this.#current !== undefined) return;
    if (error instanceof KvError && error.code === "forbidden") this.#giveUp(error);
    else if (this.#absent >= servers.length) this.#giveUp(new KvError("unavailable", this.trouble));
  }

  #giveUp(error: KvError): void {
    this.#rejectAll(error);
    this.#listener?.noServer(error);
  }

  #servers(): Address[] {
    const members = this.#current === undefined ? [] : membersOf(this.#current);
    return [...new Set([...this.options.masters, ...members.map(({ address }) => address)])];
  }

  #leave(): void {
    const stream = this.#followed?.stream;
    this.#followed = undefined;
    this.#pause?.();
    this.#pause = undefined;
    stream?.cancel();
  }
}
