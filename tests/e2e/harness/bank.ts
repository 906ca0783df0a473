/** Transfers between accounts at a Redis port, and an audit that finds any transfer that is lost or torn. */

import { assertEquals } from "@std/assert";
import { eventually, pause } from "./process.ts";
import { Connection, range } from "../../releases/connection.ts";

const ACCOUNTS = range(20).map((i) => `account:${i}`);
const LEDGER = "ledger";
const PAUSE_MS = 20;
const TRANSFER = `redis.call("DECRBY", KEYS[1], ARGV[1])
redis.call("INCRBY", KEYS[2], ARGV[1])
return redis.call("RPUSH", KEYS[3], ARGV[2])`;

/** All accounts begin at 0. Each transfer also appends itself to a ledger, as `NUMBER FROM TO AMOUNT`. */
export class Bank implements AsyncDisposable {
  /** The ledger's lines of the transfers that were acknowledged. */
  readonly acknowledged: string[] = [];
  #count = 0;
  #isOpen = false;
  #teller = Promise.resolve();

  constructor(private readonly password: string) {}

  /** Transfers until {@link close}. */
  open(address: string): void {
    this.#isOpen = true;
    this.#teller = this.#serve(address);
  }

  async close(): Promise<void> {
    this.#isOpen = false;
    await this.#teller;
  }

  /** Waits for further transfers. */
  async served(): Promise<void> {
    const goal = this.acknowledged.length + 20;
    await eventually("transfers are acknowledged", () => this.acknowledged.length >= goal);
  }

  /** The balances must be exactly what the ledger says, and the ledger must have the first `count` acknowledged transfers. */
  async audit(address: string, count = this.acknowledged.length): Promise<void> {
    const [ledger, balances] = await eventually("the accounts can be read", async () => {
      using redis = await this.#logIn(address);
      const lines = await redis.send("LRANGE", LEDGER, "0", "-1") as string[];
      return [lines, await redis.send("MGET", ...ACCOUNTS) as (string | null)[]] as const;
    });
    const expected = ACCOUNTS.map(() => 0);
    for (const line of ledger) {
      const [, from, to, amount] = line.split(" ").map(Number) as [number, number, number, number];
      expected[from]! -= amount;
      expected[to]! += amount;
    }
    assertEquals(balances.map(Number), expected, "the balances are those of the ledger");
    const entered = new Set(ledger);
    assertEquals(entered.size, ledger.length, "no transfer is doubled");
    assertEquals(this.acknowledged.slice(0, count).filter((line) => !entered.has(line)), [], "none is lost");
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #serve(address: string): Promise<void> {
    for (; this.#isOpen; await pause(PAUSE_MS)) {
      try {
        using redis = await this.#logIn(address);
        for (; this.#isOpen; await pause(PAUSE_MS)) await this.#transfer(redis);
      } catch {
        // The transfer may have happened or not. The ledger tells.
      }
    }
  }

  async #transfer(redis: Connection): Promise<void> {
    const number = ++this.#count;
    const from = number % ACCOUNTS.length;
    const to = (7 * number + 3) % ACCOUNTS.length;
    const amount = 1 + number % 97;
    const line = `${number} ${from} ${to} ${amount}`;
    await redis.send("EVAL", TRANSFER, "3", ACCOUNTS[from]!, ACCOUNTS[to]!, LEDGER, `${amount}`, line);
    this.acknowledged.push(line);
  }

  async #logIn(address: string): Promise<Connection> {
    using onError = new DisposableStack();
    const redis = onError.use(new Connection(address));
    await redis.send("AUTH", this.password);
    onError.move();
    return redis;
  }
}
