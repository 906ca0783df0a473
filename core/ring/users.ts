/** Users and their rights. They are stored in the ring, so every server can check them locally. */

import { type Range, rangeOf } from "./keys.ts";
import { bytesFromBinary, readBinary } from "../platform/bytes.ts";
import { KvError } from "../platform/errors.ts";
import { KEY_BYTES_MAX } from "../platform/limits.ts";
import type { Caller } from "../platform/ports.ts";
import type { ChangeUserRequest } from "../../proto/gen/kv/v1/admin.ts";
import { KeyAccess, type Rule, type User } from "../../proto/gen/kv/v1/ring.ts";

/** The name is also a DNS label in the user's certificate. */
const USER_NAME = /^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/;
/** Every key of every operation is checked against all of a user's rules. */
const RULES_MAX = 64;

/** Why the name is invalid; undefined if it is valid. */
export function nameFault(name: string): string | undefined {
  if (USER_NAME.test(name)) return undefined;
  return `"${name}" is not a valid user name: use 1 to 63 lowercase letters, digits and dashes, with no dash at either end`;
}

/** The users after the change, or a string if it is refused. */
export function withUserChange(users: readonly User[], request: ChangeUserRequest): readonly User[] | string {
  const { name, change } = request;
  const fault = nameFault(name);
  if (fault !== undefined) return fault;
  const user = users.find((each) => each.name === name);
  const others = users.filter((each) => each !== user);
  if (change?.$case === "add") {
    if (user !== undefined) return `user ${name} already exists. To issue a new token, remove the user first`;
    const added = { name, tokenHash: change.add, admin: false, rules: [] };
    return [...others, added].toSorted((a, b) => a.name < b.name ? -1 : 1);
  }
  if (user === undefined) return `there is no user ${name}: see kv user list`;
  if (change?.$case === "remove") return others;
  const changed = withRights(user, change);
  return typeof changed === "string" ? changed : users.map((each) => each === user ? changed : each);
}

function withRights(user: User, change: ChangeUserRequest["change"]): User | string {
  if (change?.$case === "admin") return { ...user, admin: change.admin };
  if (change?.$case !== "allow") return "this server does not know this kind of change";
  const { prefix, access } = change.allow;
  if (prefix.length > KEY_BYTES_MAX) {
    return `the prefix has ${prefix.length} bytes, more than a key can have: ${KEY_BYTES_MAX}`;
  }
  if (prefix.length === 0 && access === KeyAccess.NONE) return { ...user, admin: false, rules: [] };
  const others = user.rules.filter((rule) => readBinary(rule.prefix) !== readBinary(prefix));
  if (others.length >= RULES_MAX) return `${user.name} has ${RULES_MAX} rules already, and cannot have more`;
  return { ...user, rules: [...others, change.allow] };
}

const REQUIRED_ACCESS = { read: KeyAccess.READ, write: KeyAccess.WRITE };

/** A rule with its key range as binary strings. An empty `until` means no bound. */
interface RuleRange extends Rule {
  readonly from: string;
  readonly until: string;
}

/** The rights of a user. The rule with the longest matching prefix applies. */
export class UserRights implements Caller {
  readonly name: string;
  readonly isAdmin: boolean;
  /** Sorted by descending prefix length. */
  readonly #rules: readonly RuleRange[];

  constructor(readonly user: User) {
    this.name = user.name;
    this.isAdmin = user.admin;
    const rules = user.rules.map((rule) => ({ ...rule, ...binary(rangeOf(rule.prefix)) }));
    this.#rules = rules.sort((a, b) => b.prefix.length - a.prefix.length);
  }

  refusal(kind: "read" | "write", key: Uint8Array): KvError | undefined {
    if (this.isAdmin) return undefined;
    const rule = this.#rules.find(({ prefix }) => prefix.every((byte, i) => byte === key[i]));
    return (rule?.access ?? KeyAccess.NONE) >= REQUIRED_ACCESS[kind]
      ? undefined
      : this.#refuse(`${kind} this key`);
  }

  /**
   * Prefix ranges are disjoint or nested. So check the longest rule that covers the range, and the longer ones that
   * overlap it.
   */
  refusalOfAll(first: Uint8Array, end: Uint8Array, kind: "read" | "write" = "read"): KvError | undefined {
    if (this.isAdmin) return undefined;
    // No key is empty, so an empty lower bound means the same as the lowest key.
    const [from, until] = [readBinary(first) || "\0", readBinary(end)];
    const isAbove = (key: string) => until !== "" && key >= until;
    const covers = (rule: RuleRange) => rule.from <= from && (rule.until === "" || isAbove(rule.until));
    const overlaps = (rule: RuleRange) => !isAbove(rule.from) && (rule.until === "" || from < rule.until);
    const place = this.#rules.findIndex(covers);
    const applicable = this.#rules.slice(0, place + 1).filter(overlaps);
    const isAllowed = place >= 0 && applicable.every(({ access }) => access >= REQUIRED_ACCESS[kind]);
    return isAllowed ? undefined : this.#refuse(`${kind} all of these keys`);
  }

  /** The ranges of the keys that the user may read: ascending and disjoint, as binary strings. */
  readable(): { readonly from: string; readonly until: string }[] {
    const bounds = [...new Set(["\0", ...this.#rules.flatMap(({ from, until }) => [from, until])])]
      .filter((bound) => bound !== "").sort();
    // The same rule applies to all keys between two bounds.
    return bounds.map((from, i) => ({ from, until: bounds[i + 1] ?? "" }))
      .filter(({ from }) => this.refusal("read", bytesFromBinary(from)) === undefined);
  }

  #refuse(what: string): KvError {
    const { name } = this.user;
    return new KvError("forbidden", `the user ${name} may not ${what}. An admin can allow it: kv user allow`);
  }
}

function binary({ from, until }: Range): { readonly from: string; readonly until: string } {
  return { from: readBinary(from), until: readBinary(until) };
}
