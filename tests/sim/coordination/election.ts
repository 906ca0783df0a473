/**
 * An election in which all clients stand, ask who leads, and follow the leaders. Each candidacy has a value of its own.
 * Whoever tells of a leader, a token must always come with the same value, and a value with the same token.
 */

import type { Leader } from "../../../core/client/package/entry.ts";
import { KvError as PackageError } from "../../../core/client/package/errors.ts";
import type { ConnectedKv } from "../../../core/client/package/kv.ts";
import { messageOf } from "../../../core/platform/errors.ts";
import type { Actor } from "./actor.ts";
import { Claims } from "./claims.ts";

export const ELECTION = "election";

export class Election {
  readonly #claims = new Claims(ELECTION);
  readonly #valueOfToken = new Map<number, string>();
  readonly #tokenOfValue = new Map<string, number>();
  readonly #violations: string[] = [];
  #candidacies = 0;

  /** They do not count if the election's slot may have lost writes. */
  get violations(): string[] {
    return [...this.#claims.violations, ...this.#violations];
  }

  /** Stands once, while the client also follows the leaders. */
  async act(by: Actor, kv: ConnectedKv): Promise<void> {
    const stop = new AbortController();
    const failed = (error: unknown) => {
      if (error instanceof PackageError && error.code !== "invalid") return;
      by.workload.violated(`an election has failed: ${messageOf(error)}`);
    };
    void this.#follow(by, kv, stop.signal).catch(failed);
    await this.#stand(by, kv).catch(failed);
    stop.abort();
  }

  async #stand(by: Actor, kv: ConnectedKv): Promise<void> {
    const { name, random, world: { clock } } = by;
    const value = `${name}-${++this.#candidacies}`;
    const ttlMs = random.pick([500, 3000]);
    const claim = this.#claims.begin(by, ttlMs);
    await using lead = await kv.elect(ELECTION, value, { ttlMs, waitMs: random.pick([0, 3000]) });
    try {
      this.#claims.grant(claim, lead.token);
      this.#note(lead.token, value);
      await clock.sleep(random.below(700));
      this.#saw(await kv.leader(ELECTION, { timeoutMs: 1000 }));
    } finally {
      claim.mayBeOver = true;
    }
  }

  async #follow({ name }: Actor, kv: ConnectedKv, signal: AbortSignal): Promise<void> {
    let lastToken = 0;
    for await (const leader of kv.watchLeader(ELECTION, { signal })) {
      this.#saw(leader);
      if (leader === undefined) continue;
      if (leader.token <= lastToken) {
        this.#violations.push(`${name} was told of the leader ${leader.token} after ${lastToken}`);
      }
      lastToken = leader.token;
    }
  }

  #saw(leader: Leader | undefined): void {
    if (leader !== undefined) this.#note(leader.token, leader.text());
  }

  #note(token: number, value: string): void {
    const otherValue = this.#valueOfToken.get(token) ?? value;
    const otherToken = this.#tokenOfValue.get(value) ?? token;
    if (otherValue !== value) {
      this.#violations.push(`the leaders ${otherValue} and ${value} hold token ${token}`);
    }
    if (otherToken !== token) {
      this.#violations.push(`the leader ${value} has tokens ${otherToken} and ${token}`);
    }
    this.#valueOfToken.set(token, value);
    this.#tokenOfValue.set(value, token);
  }
}
