/** Creates users, takes their rights and deletes them. All front ends must come to agree with what was acknowledged. */

import { KvError, messageOf } from "../../../core/platform/errors.ts";
import type { Address } from "../../../core/platform/ports.ts";
import type { WorkloadClient } from "../client.ts";
import { RedisClient } from "../transactions/redis_client.ts";
import { SimSockets } from "../world/sockets.ts";
import { checkSoon, type Feature, type Scene, send } from "./feature.ts";

/** A user goes through these in order, each by one command. */
const STAGES = ["may write", "may read", "is deleted"] as const;
type Stage = typeof STAGES[number];

const USERS_MAX = 8;
const PASSWORD = "secret";

interface User {
  readonly name: string;
  /** The last that was acknowledged. */
  stage: Stage;
}

export class Users implements Feature {
  readonly thinkMs = 1500;
  /** A user whose change is in flight, or has an unknown outcome, is not among them. */
  readonly #settled: User[] = [];
  #created = 0;

  constructor(private readonly scene: Scene) {}

  async act(by: WorkloadClient): Promise<void> {
    const { random } = by;
    const living = this.#settled.filter(({ stage }) => stage !== "is deleted");
    if (living.length === 0 || random.chance(0.3)) return await this.#create(by);
    const user = random.pick(living);
    if (random.chance(0.4)) return await this.#advance(by, user);
    // A front end that is cut off may have any earlier stage, but no user ever had a right to other keys.
    await this.#stageAt(by, random.pick(this.scene.frontEnds), user.name);
  }

  async finish(by: WorkloadClient): Promise<void> {
    for (const { name, stage } of this.#settled) {
      for (const address of this.scene.frontEnds) {
        await checkSoon(this.scene, by, async () => {
          const found = await this.#stageAt(by, address, name);
          return found === stage ? undefined : `${name} ${stage}, but at ${address} it ${found}`;
        });
      }
      this.scene.count(`checked a user who ${stage}`);
    }
  }

  async #create(by: WorkloadClient): Promise<void> {
    if (this.#created === USERS_MAX) return;
    const name = `user${++this.#created}`;
    await send(
      this.scene,
      by,
      "ACL",
      "SETUSER",
      name,
      "on",
      `>${PASSWORD}`,
      "+@all",
      `~${this.#keyOf(name)}`,
    );
    this.#settled.push({ name, stage: "may write" });
  }

  async #advance(by: WorkloadClient, user: User): Promise<void> {
    const { name, stage } = user;
    this.#settled.splice(this.#settled.indexOf(user), 1);
    const words = stage === "may write"
      ? ["SETUSER", name, "resetkeys", `%R~${this.#keyOf(name)}`]
      : ["DELUSER", name];
    await send(this.scene, by, "ACL", ...words);
    this.#settled.push({ name, stage: STAGES[STAGES.indexOf(stage) + 1]! });
  }

  /** Finds out by trying what the user may do. */
  async #stageAt(by: WorkloadClient, address: Address, name: string): Promise<Stage | "may do nothing"> {
    const redis = new RedisClient(new SimSockets(by.world), address);
    const may = (...words: string[]) =>
      redis.send(...words).then(() => true, (cause) => {
        if (/^(WRONGPASS|NOPERM)/.test(messageOf(cause))) return false;
        throw new KvError("unavailable", messageOf(cause), {}, { cause });
      });
    try {
      if (!await may("AUTH", name, PASSWORD)) return "is deleted";
      if (await may("GET", this.#keyOf("another"))) this.scene.violated(`${name} has read another's key`);
      if (await may("SET", this.#keyOf(name), "1")) return "may write";
      return await may("GET", this.#keyOf(name)) ? "may read" : "may do nothing";
    } finally {
      redis.close();
    }
  }

  #keyOf(name: string): string {
    return `of-${name}:${this.scene.prefix}`;
  }
}
