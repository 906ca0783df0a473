/** Transfers between accounts in several slots. A copy of the cluster is of one moment only if its books balance. */

import type { WorkloadClient } from "../client.ts";
import { type Feature, type Scene, send } from "./feature.ts";

const ACCOUNTS = 4;
/** The journal gets pages, and stays small beside the cache. */
const ENTRY = "transfer".padEnd(60, ".");
const TRANSFERS_MAX = 250;

/** What a copy has of the bank. */
export interface Books {
  /** Null: the key is missing. */
  string(key: string): unknown;
  /** 0: the key is missing. */
  listLength(key: string): number;
}

export class Bank implements Feature {
  readonly thinkMs = 150;
  acknowledged = 0;
  #sent = 0;
  readonly #accounts: readonly string[];
  readonly #counter: string;
  readonly #journal: string;

  constructor(private readonly scene: Scene) {
    this.#accounts = Array.from({ length: ACCOUNTS }, (_, i) => `${scene.prefix}account${i}`);
    this.#counter = `${scene.prefix}transfers`;
    this.#journal = `${scene.prefix}journal`;
  }

  async act(by: WorkloadClient): Promise<void> {
    if (this.#sent === TRANSFERS_MAX) return;
    this.#sent++;
    const amount = `${1 + by.random.below(1_000_000)}`;
    const [from, to] = by.random.sample(2, ACCOUNTS).map((i) => this.#accounts[i]!);
    await this.scene.calls.withRedis(by, (redis) =>
      Promise.all([
        redis.send("MULTI"),
        redis.send("DECRBY", from!, amount),
        redis.send("INCRBY", to!, amount),
        redis.send("INCR", this.#counter),
        redis.send("RPUSH", this.#journal, ENTRY),
        redis.send("EXEC"),
      ]));
    this.acknowledged++;
  }

  async finish(by: WorkloadClient): Promise<void> {
    const keys = [...this.#accounts, this.#counter];
    const values = await send(this.scene, by, "MGET", ...keys) as unknown[];
    const length = Number(await send(this.scene, by, "LLEN", this.#journal));
    const books = { string: (key: string) => values[keys.indexOf(key)], listLength: () => length };
    this.audit("the cluster", books, this.acknowledged);
  }

  /** @param acknowledged the transfers that were acknowledged before the copy began */
  audit(name: string, books: Books, acknowledged: number): void {
    const { violated } = this.scene;
    const sum = this.#accounts.reduce((sum, key) => sum + Number(books.string(key)), 0);
    const transfers = Number(books.string(this.#counter));
    const entries = books.listLength(this.#journal);
    if (sum !== 0) violated(`${name} has a part of a transfer: its accounts add up to ${sum}`);
    if (entries !== transfers) {
      violated(`${name} counts ${transfers} transfers, and its journal has ${entries}`);
    }
    if (transfers < acknowledged) {
      violated(`${name} has ${transfers} of ${acknowledged} acknowledged transfers`);
    }
  }
}
