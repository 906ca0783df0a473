/** Sessions that are closed, lost or left by a crash, and keys that another write takes from them. */

import { KvError } from "../../../core/platform/errors.ts";
import type { WorkloadClient } from "../client.ts";
import { checkSoon, type Feature, type Scene, send } from "./feature.ts";

const TTLS_MS = [2000, 6000];
const HOLD_MS_MAX = 3000;
const KEYS = 4;

export class Sessions implements Feature {
  readonly thinkMs = 1000;
  /** It lies outside the prefix that the export is compared by, since an export has no keys of sessions. */
  readonly #prefix: string;
  #sessions = 0;
  /** The keys that a write has detached, and that are not checked yet. */
  readonly #detached = new Set<string>();

  constructor(private readonly scene: Scene) {
    this.#prefix = `sessions-of-${scene.prefix}`;
  }

  async act(by: WorkloadClient): Promise<void> {
    try {
      await this.#hold(by);
    } catch (error) {
      // The session was lost before its last put, or the upgrade is not over.
      if (!(error instanceof KvError && error.code === "refused")) throw error;
      this.scene.count("session refused");
    }
  }

  async #hold(by: WorkloadClient): Promise<void> {
    const { client, random, world: { clock } } = by;
    const ttlMs = random.pick(TTLS_MS);
    const number = ++this.#sessions;
    const attached = Array.from({ length: KEYS }, (_, i) => `${this.#prefix}attached${number}.${i}`);
    const taken = `${this.#prefix}taken${number}`;
    await using session = await client.session({ ttlMs });
    await Promise.all([...attached, taken].map((key) => session.put(key, "mine")));
    if (random.chance(0.5)) await client.put(taken, "theirs");
    else await send(this.scene, by, "MSET", `${this.#prefix}other`, "", taken, "theirs");
    this.#detached.add(taken);
    await clock.sleep(random.below(HOLD_MS_MAX));
    if ((await client.getMany(attached)).includes(undefined)) {
      // A holder that was paused learns of the loss only by its next renewal.
      const fault = `a key of session ${number} is gone, and its holder does not learn of it`;
      await checkSoon(this.scene, by, () => Promise.resolve(session.lost.aborted ? undefined : fault));
    }
    this.scene.count(session.lost.aborted ? "session lost" : "session kept");
  }

  /** No copy has a key of a session. */
  checkCopy(name: string, key: string): void {
    if (key.startsWith(`${this.#prefix}attached`)) this.scene.violated(`${name} has ${key}, of a session`);
  }

  async finish(by: WorkloadClient): Promise<void> {
    const { client } = by;
    await checkSoon(this.scene, by, async () => {
      const left = await client.count(`${this.#prefix}attached`);
      // A wall clock that steps back while all nodes are down prolongs every TTL.
      return left === 0 || !this.scene.plan.strictDeadlines
        ? undefined
        : `${left} keys have outlived their sessions`;
    });
    for (const key of this.#detached) {
      if (await client.get(key) === undefined) this.scene.violated(`a session has deleted ${key}, detached`);
    }
  }
}
