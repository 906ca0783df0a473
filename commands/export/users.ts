/** Brings the users of a cluster to the target of its move, and names or removes the rights that only the target has. */

import { isOpen, isShownAs, type Listed, passwordsIn, passwordsOnlyIn } from "./acl_lines.ts";
import { hasRevoked, type Revoked, revokedIn } from "./revoked.ts";
import { defaultUserOf } from "../../core/acl/passwords.ts";
import { Acl } from "../../core/acl/rules.ts";
import { wholeUserRule } from "../../core/acl/whole_user.ts";
import { isSameUser } from "../../core/bulk/backup/users.ts";
import { binaryFromText } from "../../core/platform/bytes.ts";
import { KvError } from "../../core/platform/errors.ts";
import { DEFAULT_USER } from "../../core/platform/password.ts";
import { hashOfPassword } from "../../core/platform/password_hash.ts";
import { excerpt } from "../../core/platform/text.ts";
import type { RedisConnection } from "../../core/remote/redis/connection.ts";
import { historyOf } from "../../core/ring/login_history.ts";
import type { Ring } from "../../core/ring/ring.ts";
import type { User } from "../../proto/gen/kv/v1/ring.ts";

type Redis = Pick<RedisConnection, "send" | "optional">;

/** The servers of a target. Only a kv gets users and settings, since any other keeps them on each node by itself. */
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

const UNLISTED = "the target refuses ACL LIST, so it may have users and passwords that this cluster lacks";

/** The users of one move. Unless it replaces them, it takes from the target's own only what the source has revoked. */
export class Users {
  /** What only the target had at the last {@link align}, as sentences. */
  differences: readonly string[] = [];
  /** The users that this has written at the target, by name, as they were then. */
  readonly #written = new Map<string, User>();

  constructor(private readonly say: (line: string) => void, private readonly options: UserOptions) {}

  /**
   * Copies the users that the target lacks, removes what the source has revoked, and names all differences. A further
   * call adds what has changed since.
   *
   * @throws KvError `refused` if the target keeps something that is revoked
   */
  async align(ring: Ring, target: SetupTarget): Promise<void> {
    const { redis, isKv, others = [] } = target;
    const users = usersIn(ring);
    let there = await listedAt(redis);
    if (there === undefined) {
      const names = users.map(({ name }) => excerpt(name)).join(", ");
      this.say(`warning: the target refuses ACL LIST, so it may lack these users: ${names}`);
    } else if (isKv && await this.#change(redis, users, there)) there = await listedAt(redis);
    const lists = await Promise.all([
      this.#revoke(ring, { redis, isKv }, there),
      ...others.map(async (redis) => this.#revoke(ring, { redis, isKv }, await listedAt(redis))),
    ]);
    this.differences = [...new Set(lists.flatMap((listed) => this.#differencesIn(users, listed)))];
    for (const text of this.differences) this.say(`warning: ${text}`);
    for (const { name } of users.filter(({ name }) => lists.some((listed) => listed?.has(name) === false))) {
      this.say(`warning: ${titleOf(name)} is not copied: create it at the target`);
    }
    if (this.differences.length > 0) this.say(this.#advice(isKv));
  }

  /** Removes from one server what the source has revoked. Resolves with the users that it has then. */
  async #revoke(ring: Ring, server: SetupTarget, there: Listed | undefined): Promise<Listed | undefined> {
    const { redis, isKv } = server;
    if (there === undefined) {
      if (!hasRevoked(ring) && !(isKv && historyOf(ring).superseded)) return undefined;
      throw new KvError(
        "refused",
        "the target refuses ACL LIST, so it may have logins that this cluster has revoked. Log in there as an admin",
      );
    }
    const revoked = revokedIn(there, ring, usersIn(ring));
    if (revoked.length === 0) return there;
    const ownName = await redis.optional<string>("ACL", "WHOAMI");
    for (const each of revoked) {
      if (each.name === ownName && this.#endsOwnLogin(each)) {
        throw stillHas(each, "the export logs in as that user");
      }
      await this.#takeAway(server, each);
    }
    const after = await listedAt(redis);
    const [left] = after === undefined ? revoked : revokedIn(after, ring, usersIn(ring));
    if (left !== undefined) throw stillHas(left, "the export cannot change that");
    if (!isKv) {
      this.say("warning: save the target's users by ACL SAVE or CONFIG REWRITE, and check its replicas");
    }
    return after;
  }

  /** Whether the export would lose its rights or its password, if this were its own user. */
  #endsOwnLogin({ hasOldRules, passwords }: Revoked): boolean {
    const own = this.#ownHash;
    return hasOldRules || (own !== undefined && passwords.includes(own));
  }

  /** The hash of the password with which the export logs in. */
  get #ownHash(): string | undefined {
    const { password } = this.options;
    return password === undefined ? undefined : hashOfPassword(binaryFromText(password));
  }

  /** Asks a server to drop what one user has of revoked things. A refusal shows in the next ACL LIST. */
  async #takeAway({ redis, isKv }: SetupTarget, revoked: Revoked): Promise<void> {
    const { name, line, user, passwords, hasOldRules } = revoked;
    if (user === undefined) {
      if (await redis.optional("ACL", "DELUSER", name) === undefined) return;
      this.say(`${titleOf(name)} was removed at the target, as it was here`);
    } else if (hasOldRules && isKv) {
      await this.#write(redis, user, line);
    } else {
      const rules = hasOldRules
        ? ["reset", ...Acl.shown(defaultFor(user, line)).rules]
        : passwords.map((hash) => `!${hash}`);
      if (await redis.optional("ACL", "SETUSER", name, ...rules) === undefined) return;
      this.say(`${titleOf(name)} has lost at the target what this cluster has revoked`);
    }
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
    if (!isKv) return "the export copies no user to a target that is not kv: see ACL LIST there";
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
    const own = this.#ownHash;
    // The login is not one of those that the line shows, so it may depend on any of them.
    if (own !== undefined && !passwordsIn(line).includes(own)) return false;
    const hashes = passwordsOnlyIn(line, user).filter((hash) => hash !== own);
    if (hashes.length === 0) return false;
    await removePasswords(redis, user.name, hashes);
    this.say(`${titleOf(user.name)} has lost ${secrets(hashes.length)} that only the target had`);
    return true;
  }
}

function stillHas({ name, user, hasOldRules }: Revoked, why: string): KvError {
  const what = user === undefined ? "" : `${hasOldRules ? "former rules" : "a former password"} of `;
  return new KvError(
    "refused",
    `the target has ${what}${
      titleOf(name)
    }, which this cluster has revoked, and ${why}. Change it at the target`,
  );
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
