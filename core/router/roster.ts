/** Tells every node of one user's named connections, so that CLIENT LIST at any front end can show them. */

import type { Link } from "./link.ts";
import type { Links } from "./links.ts";
import type { NamedClient } from "../../proto/gen/kv/v1/redis.ts";

/** A connection with a longer name is listed by its own front end only. */
const NAME_BYTES_MAX = 4096;

/** Nothing waits for the nodes. One that refuses an entry, because of its limit, does not list it. */
export class Roster {
  /** By the connection's ID. */
  readonly #clients = new Map<number, NamedClient>();

  constructor(private readonly links: Links) {
    links.onOpened((link) => this.#clients.forEach((client) => tell(link, client)));
    links.onBroke(this.#connect);
    links.onRing(this.#connect);
  }

  /** A client without a name is removed. */
  set(given: NamedClient): void {
    const client = given.name.length > NAME_BYTES_MAX ? { ...given, name: "" } : given;
    if (client.name !== "") this.#clients.set(client.id, client);
    else if (!this.#clients.delete(client.id)) return;
    for (const link of this.links.all) if (link.isOpen) tell(link, client);
    this.#connect();
  }

  readonly #connect = (): void => {
    const closed = this.#clients.size === 0 ? [] : [...this.links.all].filter((link) => !link.isOpen);
    for (const link of closed) link.open();
    if (closed.length > 0) this.links.afterChange(this.#connect);
  };
}

function tell(link: Link, namedClient: NamedClient): void {
  link.request({ $case: "namedClient", namedClient }, namedClient.name.length + 256, undefined, () => {});
}
