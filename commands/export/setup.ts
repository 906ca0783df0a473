/** Brings the users and the settings of a cluster to the target of its move, and names those that stay different. */

import { defaultUserOf } from "../../core/acl/passwords.ts";
import { Acl, lineOf } from "../../core/acl/rules.ts";
import { wholeUserRule } from "../../core/acl/whole_user.ts";
import { isSameUser } from "../../core/bulk/backup/users.ts";
import type { ClusterStatus } from "../../core/client/api.ts";
import { DEFAULT_USER } from "../../core/platform/password.ts";
import { excerpt } from "../../core/platform/text.ts";
import { messageOf } from "../../core/platform/errors.ts";
import type { RedisConnection } from "../../core/remote/redis/connection.ts";
import { databasesOf } from "../../core/ring/databases.ts";
import { eventsText } from "../../core/ring/keyspace_events.ts";
import { NO_MAXMEMORY } from "../../core/ring/maxmemory.ts";
import type { Ring } from "../../core/ring/ring.ts";
import type { User } from "../../proto/gen/kv/v1/ring.ts";

/** A server of the target. Only a kv is changed, since any other keeps users and settings on each node by itself. */
export interface SetupTarget {
  readonly redis: Pick<RedisConnection, "send" | "optional">;
  readonly isKv: boolean;
}

const EVENTS = "notify-keyspace-events";

/** The cluster's settings, each with the value by which a target lacks it. No command changes one without such a value. */
function settingsOf(
  ring: Ring,
  events: string | undefined,
): { name: string; value: string; unset?: string }[] {
  const { maxmemory = NO_MAXMEMORY } = ring;
  return [
    { name: "maxmemory", value: `${maxmemory.bytes}`, unset: `${NO_MAXMEMORY.bytes}` },
    { name: "maxmemory-policy", value: maxmemory.policy, unset: NO_MAXMEMORY.policy },
    ...events === undefined ? [] : [{ name: EVENTS, value: eventsText(events), unset: "" }],
    { name: "databases", value: `${databasesOf(ring)}` },
  ];
}

/** The users and settings of one move. It never changes what the target had of its own. */
export class Setup {
  /** The users that this has created at the target, by name, as they were then. */
  readonly #created = new Map<string, User>();
  /** The notifications that the servers have announced, and what the ring had at that time. */
  #events: { readonly announced: string; readonly inRing: string | undefined } | undefined;
  /** The names and values of the settings that the target lacks, in turn. */
  #lacking: string[] = [];
  readonly #said = new Set<string>();

  constructor(private readonly print: (line: string) => void) {}

  /** Notes the servers' `notify-keyspace-events`. The ring has that only after a CONFIG SET, and not from a directive. */
  noteServers({ ring, servers }: ClusterStatus): void {
    const values = new Set(servers.flatMap(({ reply }) => reply?.announcement?.keyspaceEvents ?? []));
    if (values.size === 0) return;
    if (values.size > 1) this.#say(`warning: the servers differ in ${EVENTS}, so all their classes count`);
    this.#events = { announced: [...values].join(""), inRing: ring?.keyspaceEvents };
  }

  /** Copies the users that the target lacks, and names all differences. A further call adds what has changed since. */
  async align(ring: Ring, target: SetupTarget): Promise<void> {
    await this.#alignUsers(ring, target);
    const directives = `directives such as ${this.#events === undefined ? `${EVENTS} and ` : ""}maxclients`;
    this.#say(`not copied: ${directives}, and the scripts of SCRIPT LOAD`);
    const isSetAnew = ring.keyspaceEvents !== this.#events?.inRing;
    const events = isSetAnew ? ring.keyspaceEvents : this.#events?.announced;
    this.#lacking = [];
    await Promise.all(
      settingsOf(ring, events).map(async ({ name, value, unset }) => {
        const there = (await target.redis.optional<string[]>("CONFIG", "GET", name))?.[1];
        if (there !== undefined && (name === EVENTS ? eventsText(there) : there) === value) {
          // The target may have this from a directive, but `kv redis` knows only what CONFIG SET has stored.
          if (name === EVENTS && value !== unset && target.isKv) this.#lacking.push(name, value);
          return;
        }
        if (there === undefined) {
          return this.#say(`warning: ${name} is "${value}" here, and the target does not show it`);
        }
        if (there !== unset || !target.isKv) {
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

  async #alignUsers(ring: Ring, { redis, isKv }: SetupTarget): Promise<void> {
    const users = [defaultUserOf(ring), ...ring.users?.filter(({ name }) => name !== DEFAULT_USER) ?? []];
    const lines = await redis.optional<string[]>("ACL", "LIST");
    if (lines === undefined) {
      const names = users.map(({ name }) => excerpt(name)).join(", ");
      return this.#say(`warning: the target refuses ACL LIST, so it may lack these users: ${names}`);
    }
    const there = new Map(lines.map((line) => [line.split(" ")[1]!, line]));
    for (const user of users) {
      const title = `the user ${excerpt(user.name)}`;
      const line = there.get(user.name);
      // A line shows neither the token nor the exact prefixes.
      const hasChanged = !isSameUser(user, this.#created.get(user.name) ?? user);
      if (!hasChanged && line !== undefined && comparable(line) === comparable(lineOf(user))) continue;
      if (line !== undefined && !this.#created.has(user.name)) {
        this.#say(`warning: ${title} has other rules or passwords at the target, and keeps them`);
      } else if (isKv && await this.#copy(redis, user)) this.#say(`${title} was copied`);
      else this.#say(`warning: ${title} is not copied: create it at the target`);
    }
    for (const name of new Set(this.#created.keys()).difference(new Set(users.map(({ name }) => name)))) {
      await redis.send("ACL", "DELUSER", name);
      this.#created.delete(name);
    }
  }

  /** Resolves with whether the target has taken the user. */
  async #copy(redis: SetupTarget["redis"], user: User): Promise<boolean> {
    const { name, rules, tokenHash } = user;
    const takes = async (...words: string[]) =>
      await redis.optional("ACL", "SETUSER", name, ...words) !== undefined;
    // Release 0.7 takes only Redis' rules.
    const isWhole = await takes(wholeUserRule(user));
    if (!isWhole && !await takes("reset", ...Acl.shown(user).rules)) return false;
    this.#created.set(name, user);
    if (isWhole) return true;
    const warning = `warning: at the target, the user ${excerpt(name)}`;
    if (tokenHash !== "") {
      this.#say(`${warning} has its token only as a password. kv's own client needs a new token`);
    }
    if (rules.length > 0) this.#say(`${warning} has its prefixes as key patterns, which may allow less`);
    return true;
  }

  #say(line: string): void {
    if (!this.#said.has(line)) this.print(line);
    this.#said.add(line);
  }
}

/** A line of ACL LIST without what differs between equal users: a flag without effect, and the order of passwords. */
function comparable(line: string): string {
  const rules = line.split(" ").filter((rule) => !/^(skip-)?sanitize-payload$/.test(rule));
  return [...rules.filter((rule) => rule[0] === "#").sort(), ...rules.filter((rule) => rule[0] !== "#")].join(
    " ",
  );
}
