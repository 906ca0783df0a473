/**
 * Publishers number their messages, and each client subscribes as a user whose rules keep changing. A subscriber gets
 * each message once and in order, or it is closed.
 */

import { allSettled } from "../../../core/client/client.ts";
import { KvError, messageOf } from "../../../core/platform/errors.ts";
import type { WorkloadClient } from "../client.ts";
import { RedisClient } from "../transactions/redis_client.ts";
import { SimSockets } from "../world/sockets.ts";
import { checkSoon, type Feature, type Scene, send } from "./feature.ts";

const CHANNELS = 3;
const BURST_MAX = 20;
const USER = "subscriber";
const PASSWORD = "secret";

/** The messages of one publisher, each sent when the one before it is acknowledged. It ends at a failure. */
interface Series {
  readonly id: number;
  sent: number;
  acknowledged: number;
}

interface Subscriber {
  readonly redis: RedisClient;
  /** By series: the last message that has come. */
  readonly received: Map<number, number>;
  /** By series: the last message that was sent before the subscription was confirmed. Undefined: it is not yet. */
  before?: ReadonlyMap<number, number>;
}

export class Messages implements Feature {
  readonly thinkMs = 150;
  readonly #series: Series[] = [];
  readonly #current = new WeakMap<WorkloadClient, Series>();
  /** By the name of its machine. */
  readonly #subscribers = new Map<string, { readonly by: WorkloadClient; readonly subscriber: Subscriber }>();
  #hasUser = false;

  constructor(private readonly scene: Scene) {}

  async act(by: WorkloadClient): Promise<void> {
    const known = this.#subscribers.get(by.name);
    if (!this.#hasUser) await this.#changeUser(by);
    else if (by.random.chance(0.05)) await this.#publishThroughChange(by);
    else if (known?.by !== by || known.subscriber.redis.isClosed) await this.#subscribe(by);
    else await this.#publish(by);
  }

  async finish(by: WorkloadClient, running: readonly (WorkloadClient | undefined)[]): Promise<void> {
    await this.#publish(by);
    for (const [name, { by: process, subscriber }] of this.#subscribers) {
      if (!running.includes(process)) continue;
      await checkSoon(this.scene, by, async () => {
        // A library must use its connection to notice a dead front end.
        const isOpen = await subscriber.redis.send("PING").then(() => true, () => false);
        const missed = isOpen ? this.#series.find((series) => hasMissed(subscriber, series)) : undefined;
        if (isOpen && missed === undefined) this.scene.count("subscriber has all messages");
        return missed &&
          `${name} is still subscribed, and lacks message ${missed.acknowledged} of series ${missed.id}`;
      });
    }
  }

  /** The user keeps its rights to the channels, but the nodes end its streams at each change. */
  async #changeUser(by: WorkloadClient): Promise<void> {
    const { prefix } = this.scene;
    const rules = [
      "on",
      `>${PASSWORD}`,
      "+@all",
      `&${prefix}*`,
      "resetkeys",
      `~unused${by.random.below(1000)}`,
    ];
    await send(this.scene, by, "ACL", "SETUSER", USER, ...rules);
    this.#hasUser = true;
  }

  /** Some of these messages are published while a front end has no stream to their slot's owner. */
  async #publishThroughChange(by: WorkloadClient): Promise<void> {
    let isChanged = false;
    const change = this.#changeUser(by).finally(() => isChanged = true);
    const publish = async () => {
      for (let sent = 0; sent < BURST_MAX && !isChanged; sent++) await this.#publish(by);
    };
    await allSettled([change, publish()]);
  }

  async #subscribe(by: WorkloadClient): Promise<void> {
    const { prefix, frontEnds, count } = this.scene;
    const redis = new RedisClient(new SimSockets(by.world), by.random.pick(frontEnds), (push) => {
      this.#received(by.name, subscriber, String(push.at(-1)));
    });
    const subscriber: Subscriber = { redis, received: new Map() };
    try {
      await redis.send("HELLO", "3", "AUTH", USER, PASSWORD);
      await redis.send("PSUBSCRIBE", `${prefix}*`);
    } catch (cause) {
      redis.close();
      // The front end may not know the user yet.
      throw new KvError("unavailable", messageOf(cause), {}, { cause });
    }
    subscriber.before = new Map(this.#series.map(({ id, sent }) => [id, sent]));
    this.#subscribers.set(by.name, { by, subscriber });
    count("subscribed");
  }

  async #publish(by: WorkloadClient): Promise<void> {
    let series = this.#current.get(by);
    if (series === undefined || series.acknowledged < series.sent) {
      series = { id: this.#series.length, sent: 0, acknowledged: 0 };
      this.#series.push(series);
      this.#current.set(by, series);
    }
    const channel = `${this.scene.prefix}channel${series.id % CHANNELS}`;
    await send(this.scene, by, "PUBLISH", channel, `${series.id} ${++series.sent}`);
    series.acknowledged++;
  }

  #received(name: string, { received, before }: Subscriber, text: string): void {
    const [id = 0, number = 0] = text.split(" ").map(Number);
    const last = received.get(id) ?? 0;
    // Messages from before the confirmation may come or not.
    const latest = before === undefined ? Infinity : Math.max(last, before.get(id) ?? 0) + 1;
    if (number <= last || number > latest) {
      this.scene.violated(`${name} got message ${number} of series ${id} after message ${last}`);
    }
    received.set(id, number);
  }
}

function hasMissed({ received, before }: Subscriber, { id, acknowledged }: Series): boolean {
  return acknowledged > Math.max(received.get(id) ?? 0, before?.get(id) ?? 0);
}
