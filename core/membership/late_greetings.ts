/** Tells a very slow machine from a dead one. A round of greetings waits for neither. */

import type { Survey } from "./greetings.ts";
import type { Address, World } from "../platform/ports.ts";
import { peers } from "../rpc/server_messages.ts";
import type { Greeting } from "../../proto/gen/kv/v1/peers.ts";

/** The timeout of a second greeting, and how long its reply counts. */
const LATE_MS = 5000;

/** Greets the machines that were silent in a round once more, in the background, and with a long timeout. */
export class LateGreetings {
  readonly #asked = new Set<Address>();
  readonly #replies = new Map<Address, { readonly greeting: Greeting; readonly atMs: number }>();

  constructor(private readonly world: Pick<World, "clock" | "transport">) {}

  /** Returns the recent replies of the machines that are silent in this survey. Call it after each round. */
  advance({ own, absent }: Survey): Greeting[] {
    const silent = absent.filter(({ cause }) => cause === "silent").map(({ address }) => address);
    const nowMs = this.world.clock.monotonicMs();
    for (const [address, { atMs }] of this.#replies) {
      if (!silent.includes(address) || nowMs - atMs > LATE_MS) this.#replies.delete(address);
    }
    for (const address of silent) if (!this.#asked.has(address)) void this.#ask(address, own.address);
    return [...this.#replies.values()].map(({ greeting }) => greeting);
  }

  async #ask(address: Address, from: Address): Promise<void> {
    const { clock, transport } = this.world;
    this.#asked.add(address);
    const greeting = await transport.call(address, peers.hello, { address: from }, LATE_MS).catch(() =>
      undefined
    );
    this.#asked.delete(address);
    if (greeting?.address !== address) return void this.#replies.delete(address);
    this.#replies.set(address, { greeting, atMs: clock.monotonicMs() });
  }
}
