/** Checks that a lock or an election has one holder at a time, and that each has a new and higher token. */

import { SURE_SHARE } from "../../../core/check/history.ts";
import type { Actor } from "./actor.ts";

/** One call of `lock` or `elect`. */
export interface Claim {
  /** The highest token that had been granted when the call began. */
  readonly before: number;
  /** 0 until it is granted. */
  token: number;
  /** It was released, or its first TTL may have run out. */
  mayBeOver: boolean;
}

/** The claims on one name. */
export class Claims {
  readonly violations: string[] = [];
  readonly #granted: Claim[] = [];
  #highestToken = 0;

  constructor(private readonly name: string) {}

  begin({ workload }: Actor, ttlMs: number): Claim {
    const claim = { before: this.#highestToken, token: 0, mayBeOver: !workload.plan.strictDeadlines };
    workload.after(SURE_SHARE * ttlMs, () => claim.mayBeOver = true);
    return claim;
  }

  grant(claim: Claim, token: number): void {
    if (token <= claim.before || this.#granted.some((other) => other.token === token)) {
      this.violations.push(`a holder of the ${this.name} has token ${token}, after ${claim.before}`);
    }
    const holder = this.#granted.find((other) => other.token < token && !other.mayBeOver);
    if (holder !== undefined) {
      this.violations.push(`token ${token} of the ${this.name} was granted while ${holder.token} was held`);
    }
    claim.token = token;
    this.#granted.push(claim);
    this.#highestToken = Math.max(this.#highestToken, token);
  }
}
