/** Brings the users and the settings of a cluster to the target of its move, and names those that stay different. */

import { defaultUserOf } from "../../core/acl/passwords.ts";
import { Acl, lineOf } from "../../core/acl/rules.ts";
import { DEFAULT_USER } from "../../core/platform/password.ts";
import { excerpt } from "../../core/platform/text.ts";
import { messageOf } from "../../core/platform/errors.ts";
import type { RedisConnection } from "../../core/remote/redis/connection.ts";
import { databasesOf } from "../../core/ring/databases.ts";
import { NO_MAXMEMORY } from "../../core/ring/maxmemory.ts";
import type { Ring } from "../../core/ring/ring.ts";
import type { User } from "../../proto/gen/kv/v1/ring.ts";

/** A server of the target. Only a kv is changed, since any other keeps users and settings on each node by itself. */
export interface SetupTarget {
  readonly redis: Pick<RedisConnection, "send" | "optional">;
  readonly isKv: boolean;
}

/** The cluster's settings, each with the value by which a target lacks it. No command changes one without such a value. */
function settingsOf(ring: Ring): { name: string; value: string; unset?: string }[] {
  const { maxmemory = NO_MAXMEMORY, keyspaceEvents } = ring;
  return [
    { name: "maxmemory", value: `${maxmemory.bytes}`, unset: `${NO_MAXMEMORY.bytes}` },
    { name: "maxmemory-policy", value: maxmemory.policy, unset: NO_MAXMEMORY.policy },
    // The ring has this only after a CONFIG SET. A directive is known only to its server.
    ...keyspaceEvents === undefined
      ? []
      : [{ name: "notify-keyspace-events", value: keyspaceEvents, unset: "" }],
    { name: "databases", value: `${databasesOf(ring)}` },
  ];
}

/** The users and settings of one move. It never changes what the target had of its own. */
export class Setup {
  /** The names of the users that this has created at the target. */
  readonly #created = new Set<string>();
  /** The names and values of the settings that the target lacks, in turn. */
  #lacking: string[] = [];
  readonly #said = new Set<string>();

  constructor(private readonly print: (line: string) => void) {}

  /** Copies the users that the target lacks, and names all differences. A further call adds what has changed since. */
  async align(ring: Ring, target: SetupTarget): Promise<void> {
    await this.#alignUsers(ring, target);
    this.#say(
      "not copied: directives, such as a notify-keyspace-events in redis.conf, and the scripts of SCRIPT LOAD",
    );
    this.#lacking = [];
    await Promise.all(
      settingsOf(ring).map(async ({ name, value, unset }) => {
        const there = (await target.redis.optional<string[]>("CONFIG", "GET", name))?.[1];
        if (there === value) return;
        if (there === undefined) {
          return this.#say(`warning: ${name} is "${value}" here, and the target does not show it`);
        }
        if (there !== unset || !target.isKv) {
          return this.#say(`warning: ${name} is "${value}" here, and stays "${there}" at the target`);
        }
        this.#lacking.push(name, value);
        this.#say(`the target gets ${name} ${value} when the move ends`);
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
      if (line !== undefined && comparable(line) === comparable(lineOf(user))) continue;
      if (line !== undefined && !this.#created.has(user.name)) {
        this.#say(`warning: ${title} has other rules or passwords at the target, and keeps them`);
      } else if (isKv && await this.#copy(redis, user)) this.#say(`${title} was copied`);
      else this.#say(`warning: ${title} is not copied: create it at the target`);
    }
    for (const name of this.#created.difference(new Set(users.map(({ name }) => name)))) {
      await redis.send("ACL", "DELUSER", name);
      this.#created.delete(name);
    }
  }

  /** Resolves with whether the target has taken the user. */
  async #copy(redis: SetupTarget["redis"], user: User): Promise<boolean> {
    const { name, rules, tokenHash } = user;
    if (await redis.optional("ACL", "SETUSER", name, "reset", ...Acl.shown(user).rules) === undefined) {
      return false;
    }
    this.#created.add(name);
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
