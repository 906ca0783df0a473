/** A front end's part as a Sentinel: it follows the primary, and tells its subscribers when that changes. */

import type { Discover, Topology } from "./discovery.ts";
import type { LaneListener, Topic } from "../router/backend.ts";
import { matchesGlob } from "../keyspace/redis/glob.ts";
import { splitAddress } from "../platform/address.ts";
import type { Address, Cancel, World } from "../platform/ports.ts";

const SWITCH_CHANNEL = "+switch-master";
/** The channels and patterns that Sentinel clients subscribe to. */
const EVENTS =
  /^(switch-master|([-+]|\[-\+\])(switch-master|[so]down|slave|sentinel|reboot|(slave|replica)-reconf-done))$/;

const SUBSCRIBED_PERIOD_MS = 200;
const IDLE_PERIOD_MS = 1000;
/** A front end that is cut off gives the replies that it has this long to leave. */
const LAST_REPLIES_MS = 100;

/** Such a subscription stays in the front end: it must work without a login, and while the cluster is down. */
export function isSentinelEvent(topic: Topic, name: string): boolean {
  return topic !== "shard" && EVENTS.test(name);
}

export interface SentinelOptions {
  /** The setting `sentinelName`. */
  readonly name: string;
  readonly discover: Discover;
  /** HELLO 3 needs no login, unlike in Redis: RESP3 clients send it to a Sentinel before their questions. */
  readonly greetsAnybody?: boolean | undefined;
  /** While it is cut off from its cluster, it closes its connections, so that their clients ask for the primary again. */
  readonly shedsClients?: boolean | undefined;
}

/** A connection of the front end. */
interface Client {
  readonly subscriptions: Readonly<Record<Topic, ReadonlySet<string>>>;
  readonly link: Pick<LaneListener, "message"> & { quit(): void; kill(): void };
}

export class Sentinel {
  /** The last one that has been found while it follows. */
  #primary: Address | undefined;
  /** Defined while it follows the primary. */
  #cancel: Cancel | undefined;
  #isClosed = false;

  constructor(
    readonly options: SentinelOptions,
    private readonly world: Pick<World, "clock" | "log">,
    private readonly clients: ReadonlyMap<number, Client>,
  ) {}

  /** It goes on for as long as there are subscribers, or for good with `shedsClients`. */
  follow(): void {
    if (!this.#isClosed) this.#cancel ??= this.world.clock.after(0, () => void this.#look());
  }

  close(): void {
    this.#isClosed = true;
    this.#cancel?.();
  }

  async #look(): Promise<void> {
    const topology = await this.options.discover();
    if (this.#isClosed) return;
    this.#adopt(topology);
    const isSubscribed = this.clients.values().some(({ subscriptions: { channel, pattern } }) =>
      channel.has(SWITCH_CHANNEL) || pattern.has(SWITCH_CHANNEL)
    );
    if (!isSubscribed && !this.options.shedsClients) this.#primary = this.#cancel = undefined;
    else {this.#cancel = this.world.clock.after(isSubscribed ? SUBSCRIBED_PERIOD_MS : IDLE_PERIOD_MS, () =>
        void this.#look());}
  }

  /** Closes all connections. Commands in flight get no reply, since their outcome stays unknown here. */
  #shed(): void {
    const { clock, log } = this.world;
    const shed = [...this.clients];
    log("warn", "closing Redis connections: this node is cut off", { connections: shed.length });
    for (const [, { link }] of shed) link.quit();
    clock.after(LAST_REPLIES_MS, () => {
      for (const [id, { link }] of shed) if (this.clients.has(id)) link.kill();
    });
  }

  #adopt({ primary, isCutOff }: Topology): void {
    if (isCutOff && this.options.shedsClients && this.clients.size > 0) this.#shed();
    if (primary === undefined || primary === "self") return;
    const former = this.#primary ?? primary;
    this.#primary = primary;
    if (former === primary) return;
    const text = [this.options.name, ...wordsOf(former), ...wordsOf(primary)].join(" ");
    for (const { link, subscriptions } of this.clients.values()) {
      if (subscriptions.channel.has(SWITCH_CHANNEL)) {
        link.message("channel", SWITCH_CHANNEL, SWITCH_CHANNEL, text);
      }
      for (const pattern of subscriptions.pattern) {
        if (matchesGlob(pattern, SWITCH_CHANNEL)) link.message("pattern", pattern, SWITCH_CHANNEL, text);
      }
    }
  }
}

export function wordsOf(address: Address): [host: string, port: string] {
  const { host, port } = splitAddress(address);
  return [host, `${port}`];
}
