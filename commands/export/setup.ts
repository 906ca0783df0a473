/** Brings the users and the settings of a cluster to the target of its move, and names those that stay different. */

import { type SetupTarget, type UserOptions, Users } from "./users.ts";
import type { ClusterStatus } from "../../core/client/api.ts";
import { messageOf } from "../../core/platform/errors.ts";
import { databasesOf } from "../../core/ring/databases.ts";
import { eventsText } from "../../core/ring/keyspace_events.ts";
import { NO_MAXMEMORY } from "../../core/ring/maxmemory.ts";
import type { Ring } from "../../core/ring/ring.ts";

const EVENTS = "notify-keyspace-events";

interface Setting {
  readonly name: string;
  readonly value: string;
  /** The value by which a target lacks the setting. No command changes one without such a value. */
  readonly unset?: string;
  /** The user's value, if kv has raised it here. A target with the same directive lacks that raise. */
  readonly raisedFrom?: string | undefined;
}

function settingsOf(ring: Ring, events: string | undefined): Setting[] {
  const { maxmemory = NO_MAXMEMORY } = ring;
  return [
    {
      name: "maxmemory",
      value: `${maxmemory.bytes}`,
      unset: `${NO_MAXMEMORY.bytes}`,
      raisedFrom: maxmemory.raisedFrom?.toString(),
    },
    { name: "maxmemory-policy", value: maxmemory.policy, unset: NO_MAXMEMORY.policy },
    ...events === undefined ? [] : [{ name: EVENTS, value: eventsText(events), unset: "" }],
    { name: "databases", value: `${databasesOf(ring)}` },
  ];
}

/** The users and settings of one move. */
export class Setup {
  readonly users: Users;
  /** The notifications that the servers have announced, and what the ring had at that time. */
  #events: { readonly announced: string; readonly inRing: string | undefined } | undefined;
  /** The names and values of the settings that the target lacks, in turn. */
  #lacking: string[] = [];
  readonly #said = new Set<string>();

  constructor(private readonly print: (line: string) => void, options: UserOptions = {}) {
    this.users = new Users((line) => this.#say(line), options);
  }

  /** Notes the servers' `notify-keyspace-events`. The ring has that only after a CONFIG SET, and not from a directive. */
  noteServers({ ring, servers }: ClusterStatus): void {
    const values = new Set(servers.flatMap(({ reply }) => reply?.announcement?.keyspaceEvents ?? []));
    if (values.size === 0) return;
    if (values.size > 1) this.#say(`warning: the servers differ in ${EVENTS}, so all their classes count`);
    this.#events = { announced: [...values].join(""), inRing: ring?.keyspaceEvents };
  }

  /** Copies the users that the target lacks, and names all differences. A further call adds what has changed since. */
  async align(ring: Ring, target: SetupTarget): Promise<void> {
    await this.users.align(ring, target);
    const directives = `directives such as ${this.#events === undefined ? `${EVENTS} and ` : ""}maxclients`;
    this.#say(`not copied: ${directives}, and the scripts of SCRIPT LOAD`);
    const isSetAnew = ring.keyspaceEvents !== this.#events?.inRing;
    const events = isSetAnew ? ring.keyspaceEvents : this.#events?.announced;
    this.#lacking = [];
    await Promise.all(
      settingsOf(ring, events).map(async ({ name, value, unset, raisedFrom }) => {
        const there = (await target.redis.optional<string[]>("CONFIG", "GET", name))?.[1];
        if (there !== undefined && (name === EVENTS ? eventsText(there) : there) === value) {
          // The target may have this from a directive, but `kv redis` knows only what CONFIG SET has stored.
          if (name === EVENTS && value !== unset && target.isKv) this.#lacking.push(name, value);
          return;
        }
        if (there === undefined) {
          return this.#say(`warning: ${name} is "${value}" here, and the target does not show it`);
        }
        if ((there !== unset && there !== raisedFrom) || !target.isKv) {
          return this.#say(`warning: ${name} is "${value}" here, and stays "${there}" at the target`);
        }
        this.#lacking.push(name, value);
        this.#say(`the target gets ${name} ${value} when the move ends; add that to its directives too`);
      }),
    );
  }

  /** Sets the lacking settings. Call it after the move: before, they could evict keys that have been verified. */
  async finish({ redis }: SetupTarget): Promise<void> {
    if (this.#lacking.length === 0) return;
    await redis.send("CONFIG", "SET", ...this.#lacking).catch((error) =>
      this.#say(`warning: ${messageOf(error)}. Run CONFIG SET ${this.#lacking.join(" ")} at the target`)
    );
  }

  #say(line: string): void {
    if (!this.#said.has(line)) this.print(line);
    this.#said.add(line);
  }
}
