/**
 * Keeps the newest ring. The source follows one server: it subscribes to its rings, and pings it when the stream is
 * silent. If that server fails, it follows the next. The server may also be cut off from its cluster, and so have no
 * newer ring itself. Therefore `lookouts.ts` subscribes at other machines too, and the remaining servers are polled.
 *
 * It tries the given addresses first (masters, active or waiting), then the members of the last ring. While it follows a
 * data node, it keeps searching for a master. If no server answers, reads and writes continue with the last ring.
 */

import { closedError } from "./abort.ts";
import type { ClientOptions } from "./api.ts";
import { Lookouts, SILENT_MS } from "./lookouts.ts";
import { RollbackWatch } from "./rollback_watch.ts";
import { known } from "../platform/assert.ts";
import { KvError, messageOf, UnreachableError } from "../platform/errors.ts";
import type { Address, Cancel, Outgoing } from "../platform/ports.ts";
import { backoffMs } from "../platform/system.ts";
import { RPC_TIMEOUT_MS } from "../platform/timing.ts";
import { RING_REQUEST, ringFromMessage } from "../ring/document.ts";
import { OLDEST_LEVEL } from "../ring/features.ts";
import { FULL_STOP_ADVICE } from "../ring/old_levels.ts";
import { isBlank, membersOf, type Ring } from "../ring/ring.ts";
import { routing } from "../rpc/messages.ts";
import type { Ring as RingMessage } from "../../proto/gen/kv/v1/ring.ts";

const PING_PERIOD_MS = 300;
/** While operations need a new ring, the server that should bring it is pinged after this silence. */
const SILENT_MS_WHEN_STUCK = 1000;
/**
 * While the client gets its rings from a data node, it searches for a master once in this many liveness checks of that
 * node.
 */
const CHECKS_PER_SEARCH = 4;
/**
 * If the cluster has machines to which the client does not subscribe, it polls one server for the ring this often, even
 * if no operation is stuck.
 */
const POLL_PERIOD_MS = 5000;

export interface RingListener {
  /** Whether an operation is waiting for a newer ring. */
  readonly needsRing: boolean;
  /** Called for every newer ring, at once, and for an earlier one to which the cluster has gone back. */
  ringChanged(ring: Ring): void;
  /**
   * Called when there is no ring yet, and no server admits this client. It is called again after each further round of
   * attempts.
   */
  noServer(error: KvError): void;
}

/** The server from which the client currently gets its rings. */
class Followed {
  stream: Outgoing<unknown> | undefined = undefined;
  /** When the server last sent or answered something. */
  heardMs = -Infinity;
  /**
   * Whether the server is a master. It is undefined until the client first pings it, which a short-lived client never
   * does.
   */
  isMaster: boolean | undefined = undefined;
  checks = 0;
  checking = false;

  constructor(readonly address: Address) {}
}

export class RingSource {
  #current: Ring | undefined = undefined;
  #followed: Followed | undefined = undefined;
  readonly #lookouts: Lookouts;
  readonly #rollbacks: RollbackWatch;
  #polledMs: number;
  /** Consecutive servers that failed before they sent a valid ring. */
  #failures = 0;
  /** The number of consecutive attempts to get a ring that have found nothing listening at the address. */
  #absent = 0;
  #lastError: unknown = undefined;
  /** A suffix for error messages, which says that an address leads to another cluster. It is empty if none does. */
  otherCluster = "";
  #backoff: Cancel | undefined = undefined;
  readonly #fetchErrors = new Map<Address, Error>();
  readonly #asking = new Map<Address, Promise<void>>();
  #closed = false;
  #checks: Cancel | undefined = undefined;
  #listener: RingListener | undefined = undefined;
  /** The time since which the listener has needed a newer ring, or Infinity if it needs none. */
  #neededMs = Infinity;
  /** Callers that wait for the first ring. */
  readonly #waiters = new Set<Pick<PromiseWithResolvers<Ring>, "resolve" | "reject">>();

  constructor(private readonly options: ClientOptions) {
    this.#lookouts = new Lookouts(options, (message, from) => this.#offer(message, from));
    this.#rollbacks = new RollbackWatch(options);
    this.#polledMs = options.clock.monotonicMs();
    if (options.masters.length > 0) return;
    throw new KvError("invalid", "no address was given: name at least one server, as in 127.0.0.1:9666");
  }

  start(listener: RingListener): void {
    this.#listener = listener;
    const { clock, pingPeriodMs = PING_PERIOD_MS } = this.options;
    this.#checks = clock.every(pingPeriodMs, () => {
      this.#lookElsewhere();
      void this.#check();
      if (this.#rollbacks.isDue) void this.#goBackIfAgreed();
    });
    this.#follow(this.options.masters[0]!);
  }

  /**
   * The newest ring, or undefined before the first. Its version decreases only if the whole cluster has gone back to an
   * earlier ring.
   */
  get current(): Ring | undefined {
    return this.#current;
  }

  get isClosed(): boolean {
    return this.#closed;
  }

  /**
   * The error to report while no server of the client's cluster answers, but a server of another cluster does. It is
   * undefined otherwise.
   */
  get replacement(): KvError | undefined {
    if (this.otherCluster === "" || this.#failures <= this.#servers().length) return undefined;
    return new KvError("unavailable", `no server of the cluster answers${this.otherCluster}`);
  }

  /** The reason why there is no ring, as text for an error message. */
  get trouble(): string {
    const names = this.options.masters.join(", ");
    const error = this.#lastError;
    if (error !== undefined && !(error instanceof UnreachableError)) return messageOf(error);
    const reason = this.#absent > 0 && error instanceof UnreachableError ? ` (${error.absence})` : "";
    return `no server answers at ${names}${reason}. Start kv server or kv up, or give another address`;
  }

  /** The newest ring, or the first to arrive. Rejects with `unavailable` at the timeout. */
  async wait(timeoutMs: number): Promise<Ring> {
    if (this.#current !== undefined) return this.#current;
    if (this.#closed) throw closedError();
    let end = () => {};
    try {
      return await new Promise((resolve, reject) => {
        const waiter = { resolve, reject };
        this.#waiters.add(waiter);
        const giveUp = () => reject(this.#noRingError());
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

  /** The newest ring, or else the first that any given address returns, or undefined. A frozen server causes no delay. */
  async find(timeoutMs: number): Promise<Ring | undefined> {
    if (this.#current !== undefined) return this.#current;
    const asked = Promise.all(this.options.masters.map((address) => this.ask(address, timeoutMs)));
    const first = this.wait(timeoutMs).catch(() => undefined);
    return await Promise.race([first, asked.then(() => this.#current)]);
  }

  /**
   * Fetches the ring from `address`, by default the server to whose rings the client subscribes, and notifies the
   * listener. Never rejects.
   */
  async ask(address = this.#followed?.address, timeoutMs = RPC_TIMEOUT_MS): Promise<void> {
    if (address === undefined || this.#closed) return;
    const asking = this.#asking.get(address) ?? this.#fetch(address, timeoutMs);
    this.#asking.set(address, asking);
    await asking;
  }

  /**
   * Fetches the ring from the server to which the client subscribes, if it has a newer one. A ring with many users is
   * large, so it pings first. Never rejects.
   */
  async catchUp(): Promise<void> {
    const address = this.#followed?.address;
    if (address === undefined || this.#closed) return;
    const reply = await this.options.transport.call(address, routing.ping, {}, RPC_TIMEOUT_MS).catch(() =>
      undefined
    );
    const isBehind = () => (reply?.ringVersion ?? 0) > (this.#current?.version ?? 0);
    // Ask twice, since the first call may join a request that is older than the ping.
    if (isBehind()) await this.ask(address);
    if (isBehind()) await this.ask(address);
  }

  /** Why the latest {@link ask} has brought no ring from this server, or undefined if it has. */
  failureAt(address: Address): Error | undefined {
    return this.#fetchErrors.get(address);
  }

  async #fetch(address: Address, timeoutMs: number): Promise<void> {
    this.#fetchErrors.delete(address);
    try {
      this.#offer(
        await this.options.transport.call(address, routing.getRing, RING_REQUEST, timeoutMs),
        address,
      );
    } catch (error) {
      this.options.log("debug", "no ring", { from: address, error: messageOf(error) });
      if (error instanceof Error) this.#fetchErrors.set(address, error);
    } finally {
      this.#asking.delete(address);
    }
  }

  close(): void {
    this.#closed = true;
    this.#checks?.();
    this.#lookouts.close();
    this.#leave();
    this.#rejectAll(closedError());
  }

  #offer(message: RingMessage, from: Address): void {
    // A keepalive has version 0.
    if (this.#closed || message.version === 0) return;
    if (message.level < OLDEST_LEVEL) {
      const problem = `${from} belongs to a cluster that is too old for this client`;
      const levels = `its ring has level ${message.level}, and the client needs ${OLDEST_LEVEL}`;
      throw new KvError("refused", `${problem}: ${levels}. ${FULL_STOP_ADVICE}`);
    }
    const before = this.#current;
    // A blank ring gives way to one that a master has accepted, not to that of a listed process.
    const mayChange = before === undefined || (isBlank(before) && this.options.masters.includes(from));
    if (before?.clusterId !== message.clusterId && !mayChange) this.#refuse(message, from);
    if (message.version > (before?.version ?? 0)) this.#take(ringFromMessage(message));
    if (from === this.#followed?.address && this.#current !== undefined) {
      this.#rollbacks.heard(message, this.#current);
    }
  }

  async #goBackIfAgreed(): Promise<void> {
    const before = known(this.#current, "the ring that is in doubt");
    const ring = await this.#rollbacks.inquire(before, this.#servers());
    if (ring === undefined || this.#closed || this.#current !== before) return;
    this.options.log("warn", "the cluster has gone back to an earlier ring", {
      from: before.version,
      to: ring.version,
    });
    this.#take(ring);
  }

  #take(ring: Ring): void {
    this.#current = ring;
    for (const waiter of this.#waiters) waiter.resolve(ring);
    this.#listener?.ringChanged(ring);
  }

  #refuse({ clusterId }: RingMessage, from: Address): never {
    const what = `${from} belongs to another cluster, ${clusterId}. To use that, connect again`;
    if (this.otherCluster === "") this.options.log("warn", what);
    this.otherCluster = `. ${what}`;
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
      closed: (error) =>
        ifFollowed(() => this.#failed(error ?? new Error(`${address} ended the stream of rings`))),
    });
    if (this.#followed !== followed) return stream.cancel();
    followed.stream = stream;
    // Whatever ring the server has is of interest: it may have restarted with an earlier one.
    stream.send({ ...RING_REQUEST, aboveVersion: 0 });
  }

  #receive(followed: Followed, message: RingMessage): void {
    followed.heardMs = this.options.clock.monotonicMs();
    try {
      this.#offer(message, followed.address);
      this.#failures = 0;
      this.otherCluster = "";
    } catch (error) {
      this.#failed(error);
    }
  }

  /**
   * Pings the server that sends the client its rings, if it is silent. If that is not a master, periodically searches
   * for one.
   */
  async #check(): Promise<void> {
    const followed = this.#followed;
    if (followed === undefined || followed.checking) return;
    followed.checking = true;
    try {
      if (followed.isMaster === undefined || this.#isTooSilent(followed)) await this.#ping(followed);
      const searches = !followed.isMaster && ++followed.checks % CHECKS_PER_SEARCH === 0;
      if (searches && this.#followed === followed) await this.#findMaster(followed);
    } catch (error) {
      if (this.#followed === followed) this.#failed(error);
    } finally {
      followed.checking = false;
    }
  }

  #isTooSilent({ heardMs }: Followed): boolean {
    const nowMs = this.options.clock.monotonicMs();
    return nowMs - heardMs >= SILENT_MS || nowMs - Math.max(heardMs, this.#neededMs) >= SILENT_MS_WHEN_STUCK;
  }

  /** Gets rings from other servers too, without waiting for the client's main source of rings to fail. */
  #lookElsewhere(): void {
    const { clock, masters } = this.options;
    const nowMs = clock.monotonicMs();
    const followed = this.#followed?.address;
    this.#neededMs = this.#listener?.needsRing ? Math.min(this.#neededMs, nowMs) : Infinity;
    if (followed === undefined) return;
    if (this.#current === undefined) {
      for (const address of masters) if (address !== followed) void this.ask(address);
      return;
    }
    this.#lookouts.maintain(this.#current, followed);
    const isStuck = nowMs - this.#neededMs >= SILENT_MS_WHEN_STUCK;
    const isDue = this.#lookouts.isPartial && nowMs - this.#polledMs >= POLL_PERIOD_MS;
    if (!isStuck && !isDue) return;
    this.#polledMs = nowMs;
    void this.#askAnother();
  }

  async #askAnother(): Promise<void> {
    const { transport, random } = this.options;
    const servers = this.#servers();
    const address = servers[random.below(servers.length)]!;
    const reply = await transport.call(address, routing.ping, {}, RPC_TIMEOUT_MS).catch(() => undefined);
    if ((reply?.ringVersion ?? 0) > (this.#current?.version ?? 0)) await this.ask(address);
  }

  async #ping(followed: Followed): Promise<void> {
    const { clock, transport } = this.options;
    const { address } = followed;
    const { role, ringVersion } = await transport.call(address, routing.ping, {}, RPC_TIMEOUT_MS);
    followed.heardMs = clock.monotonicMs();
    followed.isMaster = role === "master";
    if (ringVersion === 0 || ringVersion === this.#current?.version || this.#followed !== followed) return;
    // Fetch the ring: the stream may have lost a newer version, and a lower version may be of another cluster.
    this.#offer(await transport.call(address, routing.getRing, RING_REQUEST, RPC_TIMEOUT_MS), address);
  }

  /**
   * Pings the client's configured addresses in order, and moves its subscription to the ring to the first that is a
   * master.
   */
  async #findMaster(followed: Followed): Promise<void> {
    for (const address of this.options.masters) {
      if (address === followed.address) continue;
      const reply = await this.options.transport.call(address, routing.ping, {}, RPC_TIMEOUT_MS)
        .catch(() => undefined);
      if (this.#followed !== followed) return;
      if (reply?.role !== "master") continue;
      this.options.log("debug", "a master answers again", { address });
      return this.#follow(address);
    }
  }

  /** Switches to the next server. When all of them have failed, it backs off first. */
  #failed(error: unknown): void {
    const failed = known(this.#followed, "the server that has failed").address;
    this.#leave();
    this.#lastError = error;
    this.#failures++;
    this.#absent = error instanceof UnreachableError && error.absence !== undefined ? this.#absent + 1 : 0;
    const servers = this.#servers();
    const next = servers[(servers.indexOf(failed) + 1) % servers.length]!;
    if (this.#failures <= 1 && next !== failed) {
      this.options.log("debug", "following another server", {
        from: failed,
        to: next,
        error: messageOf(error),
      });
    }
    const rounds = Math.floor(this.#failures / servers.length);
    const delayMs = this.#failures % servers.length === 0 ? backoffMs(rounds, this.options.random) : 0;
    this.#backoff = this.options.clock.after(delayMs, () => this.#follow(next));
    if (this.#current !== undefined) return;
    if (error instanceof KvError && error.code === "forbidden") this.#giveUp(error);
    else if (this.#absent >= servers.length) this.#giveUp(this.#noRingError());
  }

  #noRingError(): KvError {
    return new KvError("unavailable", this.trouble, {}, { cause: this.#lastError });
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
    this.#backoff?.();
    this.#backoff = undefined;
    stream?.cancel();
  }
}
