/** Brings the users of a cluster to the target of its move, and names or removes the rights that only the target has. */

import { defaultUserOf } from "../../core/acl/passwords.ts";
import { Acl, lineOf } from "../../core/acl/rules.ts";
import { wholeUserRule } from "../../core/acl/whole_user.ts";
import { isSameUser } from "../../core/bulk/backup/users.ts";
import { binaryFromText } from "../../core/platform/bytes.ts";
import { DEFAULT_USER, hashOfPassword } from "../../core/platform/password.ts";
import { excerpt } from "../../core/platform/text.ts";
import type { RedisConnection } from "../../core/remote/redis/connection.ts";
import type { Ring } from "../../core/ring/ring.ts";
import type { User } from "../../proto/gen/kv/v1/ring.ts";

type Redis = Pick<RedisConnection, "send" | "optional">;

/** The servers of a target. Only a kv is changed, since any other keeps users and settings on each node by itself. */
export interface SetupTarget {
  readonly redis: Redis;
  readonly isKv: boolean;
  /** The further masters of a Redis Cluster. */
  readonly others?: readonly Redis[];
}

export interface UserOptions {
  /** Whether a target that is kv gets exactly this cluster's users, apart from the export's own login. */
  readonly replacesUsers?: boolean;
  /** The password with which the export logs in at the target. */
  readonly password?: string | undefined;
}

/** The lines of ACL LIST, by the names of their users. */
type Listed = ReadonlyMap<string, string>;

const UNLISTED = "the target refuses ACL LIST, so it may have users and passwords that this cluster lacks";

/** The users of one move. Unless it replaces them, it never changes those that the target had of its own. */
export class Users {
  /** What only the target had at the last {@link align}, as sentences. */
  differences: readonly string[] = [];
  /** The users that this has written at the target, by name, as they were then. */
  readonly #written = new Map<string, User>();

  constructor(private readonly say: (line: string) => void, private readonly options: UserOptions) {}

  /** Copies the users that the target lacks, and names all differences. A further call adds what has changed since. */
  async align(ring: Ring, target: SetupTarget): Promise<void> {
    const { redis, isKv, others = [] } = target;
    const users = usersIn(ring);
    let there = await listedAt(redis);
    if (there === undefined) {
      const names = users.map(({ name }) => excerpt(name)).join(", ");
      this.say(`warning: the target refuses ACL LIST, so it may lack these users: ${names}`);
    } else if (isKv && await this.#change(redis, users, there)) there = await listedAt(redis);
    const lists = [there, ...await Promise.all(others.map(listedAt))];
    this.differences = [...new Set(lists.flatMap((listed) => this.#differencesIn(users, listed)))];
    for (const text of this.differences) this.say(`warning: ${text}`);
    for (const { name } of users.filter(({ name }) => lists.some((listed) => listed?.has(name) === false))) {
      this.say(`warning: ${titleOf(name)} is not copied: create it at the target`);
    }
    if (this.differences.length > 0) this.say(this.#advice(isKv));
  }

  #differencesIn(users: readonly User[], there: Listed | undefined): string[] {
    const unequal = users.filter((user) => there?.has(user.name) && !isShownAs(user, there.get(user.name)!));
    return [
      ...unequal.filter(({ name }) => !this.#written.has(name) || name === DEFAULT_USER).map(({ name }) =>
        `${titleOf(name)} has other rules or passwords at the target, and keeps them`
      ),
      ...loginsOnlyIn(there, users),
    ];
  }

  #advice(isKv: boolean): string {
    if (!isKv) return "the export changes no user of a target that is not kv: see ACL LIST there";
    return this.options.replacesUsers
      ? "--replace-users leaves the export's own login, and opens no default user: see ACL LIST at the target"
      : "to give the target exactly the users of this cluster, call the move off, and add --replace-users";
  }

  /** Changes the users of a kv. Resolves with whether it has sent any change. */
  async #change(redis: Redis, users: readonly User[], there: Listed): Promise<boolean> {
    const ownName = this.options.replacesUsers ? await redis.send<string>("ACL", "WHOAMI") : undefined;
    const mayChange = (name: string) =>
      this.#written.has(name) || (ownName !== undefined && name !== ownName);
    const names = new Set(users.map(({ name }) => name));
    const surplus = [...there.keys()].filter((name) => !names.has(name) && mayChange(name));
    for (const name of surplus) {
      await redis.send("ACL", "DELUSER", name);
      this.#written.delete(name);
      this.say(`${titleOf(name)} was removed at the target`);
    }
    let hasChanged = surplus.length > 0;
    for (const user of users) {
      const line = there.get(user.name);
      if (line === undefined || (mayChange(user.name) && !this.#isCurrent(user, line))) {
        await this.#write(redis, user, line);
        hasChanged = true;
      } else if (user.name === ownName && await this.#removeOtherPasswords(redis, user, line)) {
        hasChanged = true;
      }
    }
    return hasChanged;
  }

  /** Whether the target's user with this line is known to equal ours. A line shows neither the token nor the exact prefixes. */
  #isCurrent(user: User, line: string): boolean {
    if (user.name === DEFAULT_USER) return isShownAs(defaultFor(user, line), line);
    const written = this.#written.get(user.name);
    const isSame = written === undefined
      ? user.tokenHash === "" && user.rules.length === 0
      : isSameUser(user, written);
    return isSame && isShownAs(user, line);
  }

  /** Creates a user, or replaces the one with this line. Only a user that the target lacks may be refused. */
  async #write(redis: Redis, user: User, line: string | undefined): Promise<void> {
    const { name } = user;
    const isReplaced = line !== undefined && !this.#written.has(name);
    if (name === DEFAULT_USER && line !== undefined) {
      // `reset` would leave a requirepass valid at the gRPC port.
      await removePasswords(redis, name, passwordsOnlyIn(line, user));
      await redis.send("ACL", "SETUSER", name, "reset", ...Acl.shown(defaultFor(user, line)).rules);
    } else if (!await this.#copy(redis, user)) return;
    this.#written.set(name, user);
    this.say(`${titleOf(name)} was ${isReplaced ? "replaced at the target" : "copied"}`);
  }

  /** Resolves with whether the target has taken the user. */
  async #copy(redis: Redis, user: User): Promise<boolean> {
    return await redis.optional("ACL", "SETUSER", user.name, wholeUserRule(user)) !== undefined;
  }

  /** Removes the passwords that only the target has of the export's own user, except the one in use. */
  async #removeOtherPasswords(redis: Redis, user: User, line: string): Promise<boolean> {
    const { password } = this.options;
    const own = password === undefined ? undefined : hashOfPassword(binaryFromText(password));
    // The login is not one of those that the line shows, so it may depend on any of them.
    if (own !== undefined && !passwordsIn(line).includes(own)) return false;
    const hashes = passwordsOnlyIn(line, user).filter((hash) => hash !== own);
    if (hashes.length === 0) return false;
    await removePasswords(redis, user.name, hashes);
    this.say(`${titleOf(user.name)} has lost ${secrets(hashes.length)} that only the target had`);
    return true;
  }
}

/** Describes the users and passwords that only the target has. It changes nothing. */
export async function loginsOnlyAt({ redis, others = [] }: SetupTarget, ring: Ring): Promise<string[]> {
  const lists = await Promise.all([redis, ...others].map(listedAt));
  return [...new Set(lists.flatMap((listed) => loginsOnlyIn(listed, usersIn(ring))))];
}

function loginsOnlyIn(there: Listed | undefined, users: readonly User[]): string[] {
  if (there === undefined) return [UNLISTED];
  const here = new Map(users.map((user) => [user.name, user]));
  return [...there].flatMap(([name, line]) => {
    const user = here.get(name);
    if (user === undefined) return `only the target has ${titleOf(name)}`;
    if (isOpen(line) && !new Acl(user).takesAnyPassword) {
      return `${titleOf(name)} needs no password at the target`;
    }
    const { length } = passwordsOnlyIn(line, user);
    return length === 0 ? [] : `${titleOf(name)} has ${secrets(length)} that only the target has`;
  });
}

function usersIn(ring: Ring): User[] {
  return [defaultUserOf(ring), ...ring.users?.filter(({ name }) => name !== DEFAULT_USER) ?? []];
}

/** Resolves with undefined if the server refuses to list its users. */
async function listedAt(redis: Redis): Promise<Listed | undefined> {
  const lines = await redis.optional<string[]>("ACL", "LIST");
  return lines && new Map(lines.map((line) => [line.split(" ")[1]!, line]));
}

async function removePasswords(redis: Redis, name: string, hashes: readonly string[]): Promise<void> {
  if (hashes.length > 0) await redis.send("ACL", "SETUSER", name, ...hashes.map((hash) => `!${hash}`));
}

/** Returns the default user that a target with this line gets. One that asks for a login goes on doing so. */
function defaultFor(user: User, line: string): User {
  const acl = new Acl(user);
  return acl.takesAnyPassword && !isOpen(line) ? acl.apply(["resetpass"]).toUser() : user;
}

const titleOf = (name: string) => `the user ${excerpt(name)}`;
const secrets = (count: number) => count === 1 ? "a password or token" : `${count} passwords or tokens`;
const rulesOf = (line: string) => line.split(" ").slice(2);
const isOpen = (line: string) => rulesOf(line).includes("nopass");

/** Returns the hashes in a line of ACL LIST. That of a token is among them. */
function passwordsIn(line: string): string[] {
  return rulesOf(line).filter((rule) => rule[0] === "#").map((rule) => rule.slice(1));
}

function passwordsOnlyIn(line: string, user: User): string[] {
  const { passwords } = new Acl(user);
  return passwordsIn(line).filter((hash) => !passwords.has(hash));
}

function isShownAs(user: User, line: string): boolean {
  return comparable(line) === comparable(lineOf(user));
}

/** A line of ACL LIST without what differs between equal users: a flag without effect, and the order of passwords. */
function comparable(line: string): string {
  const others = rulesOf(line).filter((rule) => rule[0] !== "#" && !/^(skip-)?sanitize-payload$/.test(rule));
  return [...passwordsIn(line).sort(), ...others].join(" ");
}
