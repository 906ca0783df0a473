/** A user as the caller of a server: its rights to single keys and to ranges. */

import { words } from "./categories.ts";
import type { Span } from "./grants.ts";
import { type ChannelUse, Right } from "./needs.ts";
import { Permissions, type Scope } from "./permissions.ts";
import { userWith } from "./rules.ts";
import { denialText } from "../keyspace/redis/denial.ts";
import { assert } from "../platform/assert.ts";
import { readBinary } from "../platform/bytes.ts";
import { KvError } from "../platform/errors.ts";
import type { Caller } from "../platform/ports.ts";
import type { User } from "../../proto/gen/kv/v1/ring.ts";

type Kind = "read" | "write";

/**
 * The calls that a user's rights are for. Those of `native` are kv's own reads and writes. The others carry Redis
 * commands: each is checked before it runs, and may then read and write its keys as it must. With `front-end` they come
 * from a trusted front end, and with `redis` from anybody who has the user's login.
 */
export type RightsUse = "native" | "redis" | "front-end";

const ALLOW = "An admin can allow it: kv user allow";

/**
 * The Redis commands whose work kv's native reads and writes do. A native operation needs the right to all commands of
 * its kind.
 */
const NATIVE_COMMANDS = {
  read: words("get scan type pttl hgetall lrange smembers zrange xrange"),
  write: words("get set del incrby pexpire"),
};

const READS_ALL = new Permissions(userWith("", ["%R~*"]));

export class UserRights implements Caller {
  readonly name: string;
  readonly isAdmin: boolean;
  readonly permissions: Permissions;
  readonly #scopes: Readonly<Record<Kind, readonly Scope[]>>;
  readonly #needs: Readonly<Record<Kind, number>>;

  constructor(readonly user: User, readonly use: RightsUse = "native") {
    const isForRedis = use !== "native";
    this.name = user.name;
    this.isAdmin = user.admin;
    const { scopes } = this.permissions = new Permissions(user);
    // A snapshot has all keys, and the front end reads them by kv's own operations.
    const readers = !isForRedis && this.permissions.seesWholeServer("sync") ? READS_ALL.scopes : undefined;
    const scopesFor = (kind: Kind) =>
      scopes.filter((scope) => isForRedis || NATIVE_COMMANDS[kind].every((name) => scope.mayRunNamed(name)));
    this.#scopes = { read: readers ?? scopesFor("read"), write: scopesFor("write") };
    this.#needs = isForRedis
      ? { read: Right.Any, write: Right.Write }
      : { read: Right.Read, write: Right.Both };
  }

  refusal(kind: Kind, bytes: Uint8Array): KvError | undefined {
    if (this.isAdmin) return undefined;
    // XREADGROUP writes with the right to read.
    const need = this.use !== "native" && !this.permissions.hasOnlyGrants ? Right.Any : this.#needs[kind];
    const key = readBinary(bytes);
    return this.#scopes[kind].some((scope) => scope.mayUseKey(need, key))
      ? undefined
      : this.#refuse(kind, "this key");
  }

  refusalOfAll(from: Uint8Array, until: Uint8Array, kind: Kind = "read"): KvError | undefined {
    // A listing has no empty key, so an empty lower bound means the same as the lowest key.
    return this.isAdmin || this.#mayUseAll(kind, { from: readBinary(from) || "\0", until: readBinary(until) })
      ? undefined
      : this.#refuse(kind, "all of these keys");
  }

  /** The ranges that the user may read whole: ascending and disjoint. */
  readable(): Span[] {
    const bounds = [...new Set(["\0", ...this.#scopes.read.flatMap(({ bounds }) => bounds)])]
      .filter((bound) => bound !== "").sort();
    return bounds.map((from, i) => ({ from, until: bounds[i + 1] ?? "" }))
      .filter((span) => this.#mayUseAll("read", span));
  }

  #mayUseAll(kind: Kind, span: Span): boolean {
    return this.#scopes[kind].some((scope) => scope.mayUseAll(this.#needs[kind], span));
  }

  #refuse(kind: Kind, what: string): KvError {
    const way = this.#scopes[kind].length > 0
      ? ALLOW
      : `That takes the commands ${NATIVE_COMMANDS[kind].join(", ")}: see kv help user`;
    return new KvError("forbidden", `the user ${this.permissions.name} may not ${kind} ${what}. ${way}`);
  }
}

/** Returns the caller's permissions, or undefined if it may do everything. */
export function permissionsOf(caller: Caller): Permissions | undefined {
  if (caller.isAdmin) return undefined;
  assert(caller instanceof UserRights, "a caller is an admin or a user");
  return caller.permissions;
}

/**
 * Why the caller may not read or write in the database; undefined if it may. As at a Redis port, all but 0 take SELECT.
 * A trusted front end has checked that itself, and its connections keep their database when their user changes.
 */
export function databaseRefusal(caller: Caller, db: number): KvError | undefined {
  if (db === 0 || (caller instanceof UserRights && caller.use === "front-end")) return undefined;
  const rights = permissionsOf(caller);
  if (rights === undefined || rights.mayRunAny([`select|${db}`])) return undefined;
  const problem = `the user ${rights.name} may not use database ${db}`;
  return new KvError("forbidden", `${problem}. That takes the command select: see kv help user`);
}

/** Why the caller may not use the channel or pattern, a binary string; undefined if it may. */
export function channelRefusal(caller: Caller, use: ChannelUse, name: string): KvError | undefined {
  const rights = permissionsOf(caller);
  if (rights === undefined || rights.mayUseChannel(use, name)) return undefined;
  if (!rights.hasOnlyGrants) {
    return new KvError("forbidden", denialText(rights.name, { reason: "channel", object: name }));
  }
  const problem = `the user ${rights.name} may not ${use === "publish" ? "write" : "read"} this key`;
  return new KvError("forbidden", `a channel has the rights of a key of its name: ${problem}. ${ALLOW}`);
}
