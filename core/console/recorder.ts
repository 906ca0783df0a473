/** Asks the cluster for its status every few seconds, whether or not a page is open, and keeps the last hour. */

import { Past } from "./past.ts";
import { STEP_MS } from "./series.ts";
import type { Client, ClusterStatus } from "../client/api.ts";
import { looking } from "../platform/assert.ts";
import { KvError } from "../platform/errors.ts";
import type { Address, Cancel, Clock, Transport } from "../platform/ports.ts";
import { history } from "../rpc/server_messages.ts";
import type { StatusReply } from "../../proto/gen/kv/v1/kv.ts";

/** Requests within this time share one status of the cluster. */
const SHARED_MS = 1000;
/**
 * The interval between status requests grows by `STEP_MS` for each this many servers, up to a minute, because every
 * server may be polling all others.
 */
const SERVERS_PER_STEP = 10;
const PERIOD_MS_MAX = 60_000;
const HISTORY_TIMEOUT_MS = 2000;
/**
 * After a silence of this length, a server is asked for its whole hour of traffic. A status has only five minutes of
 * it.
 */
const SILENCE_MS = 240_000;

/** A client with the server's own identity, and the transport below it. */
export interface Connection {
  readonly client: Client;
  readonly transport: Transport;
}

/** How far the history that a server keeps, of the ring and of its traffic, has been fetched. */
interface Fetched {
  readonly incarnation: number | undefined;
  readonly ringVersion: number;
  readonly layoutVersion: number;
  readonly uptimeMs: number;
}

export class Recorder {
  readonly past = new Past();
  #connection: Connection | undefined;
  #status: Promise<ClusterStatus> | undefined;
  #statusUntilMs = 0;
  #latest: ClusterStatus | undefined;
  #periodMs = STEP_MS;
  /** How much of each server's history has been fetched, by address. */
  #fetched = new Map<Address, Fetched>();
  #cancel: Cancel = () => {};
  #isClosed = false;

  /** Starts to poll the cluster. `connect` throws `unavailable` while the server is starting. */
  constructor(private readonly clock: Clock, private readonly connect: () => Connection) {
    this.#askAfter(SHARED_MS);
  }

  /** The status that has arrived last. Undefined while the server starts. */
  get latest(): ClusterStatus | undefined {
    return this.#latest;
  }

  /** Returns a recent status of the cluster. When it resolves, the status has been added to {@link past}. */
  status(): Promise<ClusterStatus> {
    if (this.#status === undefined || this.clock.monotonicMs() >= this.#statusUntilMs) {
      this.#statusUntilMs = Infinity;
      this.#status = this.#ask().finally(() => {
        this.#statusUntilMs = this.clock.monotonicMs() + SHARED_MS;
        this.#askAfter(this.#periodMs);
      });
    }
    return this.#status;
  }

  close(): void {
    this.#isClosed = true;
    this.#cancel();
    this.#connection?.client.close();
  }

  /**
   * Schedules the next status request in place of the pending one, so a page that polls causes no extra requests.
   * Errors are ignored here, and shown by the page.
   */
  #askAfter(delayMs: number): void {
    this.#cancel();
    if (!this.#isClosed) this.#cancel = this.clock.after(delayMs, () => void this.status().catch(() => {}));
  }

  async #ask(): Promise<ClusterStatus> {
    if (this.#isClosed) throw new KvError("unavailable", "the server is stopping");
    const { client, transport } = this.#connection ??= this.connect();
    const atMs = this.clock.wallMs();
    const status = await client.status();
    this.#latest = status;
    looking(() => this.past.addStatus(status, atMs));
    this.#periodMs = Math.min(
      PERIOD_MS_MAX,
      STEP_MS * Math.max(1, Math.ceil(status.servers.length / SERVERS_PER_STEP)),
    );
    const fetched = new Map<Address, Fetched>();
    await Promise.all(status.servers.map(async ({ address, reply }) => {
      const before = this.#fetched.get(address);
      const after = reply === undefined ? before : await this.#recall(transport, address, reply, before);
      if (after !== undefined) fetched.set(address, after);
    }));
    this.#fetched = fetched;
    this.past.assignColors();
    return status;
  }

  /** Fetches what the server has learned since it was last asked. */
  async #recall(
    transport: Transport,
    address: Address,
    status: StatusReply,
    last: Fetched | undefined,
  ): Promise<Fetched | undefined> {
    const { ringVersion, uptimeMs } = status;
    const incarnation = status.node?.incarnation;
    const before = last !== undefined && last.incarnation === incarnation && last.uptimeMs <= uptimeMs
      ? last
      : undefined;
    let layoutVersion = before?.layoutVersion ?? 0;
    let withTraffic = before === undefined || uptimeMs - before.uptimeMs > SILENCE_MS;
    try {
      for (let hasMore = withTraffic || ringVersion !== before?.ringVersion; hasMore; withTraffic = false) {
        const request = { aboveVersion: layoutVersion, withTraffic };
        const memory = await transport.call(address, history.read, request, HISTORY_TIMEOUT_MS);
        this.past.addMemory(status, memory, this.clock.wallMs());
        layoutVersion = memory.layouts.at(-1)?.ringVersion ?? layoutVersion;
        hasMore = memory.hasMore;
      }
    } catch {
      return before;
    }
    return { incarnation, ringVersion, layoutVersion, uptimeMs };
  }
}
