/** Redis' language of ACL rules: applies rules to a user, and describes a user by rules. All are binary strings. */

import { CATEGORIES, EMPTY_CATEGORIES, words } from "./categories.ts";
import { Grants, isWord } from "./grants.ts";
import { Right } from "./needs.ts";
import { DEFAULT_USER } from "../platform/password.ts";
import { hashOfPassword } from "../platform/password_hash.ts";
import { KeyAccess, type Rule, type User } from "../../proto/gen/kv/v1/ring.ts";

export const ALL_RIGHTS = ["~*", "&*", "+@all"];

/** The rules that deny administrative commands to a user from `kv user add` who is no admin. */
export const ADMIN_DENIALS = words(`
  acl|deluser acl|dryrun acl|getuser acl|list acl|load acl|log acl|save acl|setuser acl|users client|pause
  client|unpause config|resetstat config|set function|delete function|flush function|load function|restore
  bgsave save latency|reset script|flush shutdown
`).map((name) => `-${name}`);

export const UNKNOWN_NAME = "Unknown command or category name in ACL";
const SYNTAX_ERROR = "Syntax error";
const PASSWORD_HASH = /^[0-9a-f]{64}$/;

const ALIASES = new Map(
  Object.entries({ allkeys: "~*", allchannels: "&*", allcommands: "+@all", nocommands: "-@all" }),
);
const ALL_CATEGORIES = [...CATEGORIES, ...EMPTY_CATEGORIES];
const KEY_SIGNS = ["", "%R~", "%W~", "~"];

/** Why a rule such as `+get`, in lower case, names no command; undefined if it names one. */
export type NameCheck = (rule: string) => string | undefined;

/** An ACL rule is invalid. The message is Redis', and does not quote the rule, which may contain a password. */
export class RuleError extends Error {
  constructor(readonly rule: string, message: string) {
    super(message);
  }
}

/** Commands, with the keys and channels that they may use. One selector must allow all of a call. */
export class Selector {
  /** The rules that allow or deny commands. The first is `+@all` or `-@all`, and the last one that matches decides. */
  commands = ["-@all"];
  /** The {@link Right} of each pattern. */
  readonly keys = new Map<string, number>();
  readonly channels = new Set<string>();

  get hasAllKeys(): boolean {
    return this.keys.get("*") === Right.Both;
  }

  get allowsEverything(): boolean {
    return this.hasAllKeys && this.channels.has("*") && this.commands.every((rule) => rule[0] === "+");
  }

  get keyRules(): string[] {
    return this.hasAllKeys ? ["~*"] : [...this.keys].map(([pattern, right]) => KEY_SIGNS[right] + pattern);
  }

  get channelRules(): string[] {
    return this.channels.has("*") ? ["&*"] : [...this.channels].map((pattern) => `&${pattern}`);
  }

  get rules(): string[] {
    const reset = this.channels.has("*") ? [] : ["resetchannels"];
    return [...this.keyRules, ...reset, ...this.channelRules, ...this.commands];
  }

  addKeys(pattern: string, right: number): void {
    this.keys.set(pattern, right | (this.keys.get(pattern) ?? Right.Any));
  }

  /** Applies one rule to the selector. Returns why the rule is refused, or undefined on success. */
  apply(given: string, check?: NameCheck): string | undefined {
    const rule = ALIASES.get(given.toLowerCase()) ?? given;
    const word = rule.toLowerCase();
    const [, letters = "RW", pattern] = /^(?:%([RW]+))?~(.*)$/is.exec(rule) ?? [];
    if (/^[+-]/.test(rule)) return this.#applyToCommands(word, check);
    if (!isWord(rule)) return SYNTAX_ERROR;
    if (pattern !== undefined) {
      if (this.hasAllKeys && rule !== "~*") return afterStar("keys", "patterns");
      this.addKeys(pattern, (/r/i.test(letters) ? Right.Read : 0) | (/w/i.test(letters) ? Right.Write : 0));
    } else if (rule[0] === "&") {
      if (this.channels.has("*") && rule !== "&*") return afterStar("channels", "channels");
      this.channels.add(rule.slice(1));
    } else if (word === "resetkeys") this.keys.clear();
    else if (word === "resetchannels") this.channels.clear();
    // Valkey writes this for a user who is not confined to databases.
    else if (word !== "alldbs") return SYNTAX_ERROR;
  }

  #applyToCommands(rule: string, check?: NameCheck): string | undefined {
    const name = rule.slice(1);
    const isCategory = name[0] === "@";
    if (name === "@all") return void (this.commands = [rule]);
    if (!isWord(name) || (isCategory && !ALL_CATEGORIES.includes(name.slice(1)))) return UNKNOWN_NAME;
    const fault = isCategory ? undefined : check?.(rule);
    if (fault !== undefined) return fault;
    if (name.endsWith("|")) return SYNTAX_ERROR;
    this.commands = [...this.commands.filter((old) => !`${old}|`.startsWith(`${name}|`, 1)), rule];
  }
}

function afterStar(what: string, items: string): string {
  return `Adding a pattern after the * pattern (or the 'all${what}' flag) is not valid and does not have any ` +
    `effect. Try 'reset${what}' to start with an empty list of ${items}`;
}

/** The rules of one user, parsed. */
export class Acl {
  isOn = false;
  takesAnyPassword = false;
  /** The SHA-256 hashes of the user's passwords, in hex. */
  readonly passwords = new Set<string>();
  /** The user's selectors. The first is the root selector, which the rules outside parentheses change. */
  selectors: [Selector, ...Selector[]] = [new Selector()];
  /** The prefix grants of `kv user allow`, which add keys and channels to the root selector. */
  grants: Rule[] = [];
  /** Redis' flag for checking the payloads of RESTORE. kv only displays it. */
  #payloadFlag = "sanitize-payload";

  constructor(private readonly user: User) {
    this.apply(user.acl?.rules ?? impliedRules(user));
    this.grants = user.rules;
  }

  /**
   * Returns the user's rules for display, with its grants turned into patterns. The patterns never allow more than the
   * grants do.
   */
  static shown(user: User): Acl {
    const acl = new Acl(user);
    acl.#dissolveGrants();
    return acl;
  }

  get flags(): string[] {
    return [this.isOn ? "on" : "off", ...this.takesAnyPassword ? ["nopass"] : [], this.#payloadFlag];
  }

  /** The user's rules, as ACL LIST shows them. A selector in parentheses is one rule. */
  get rules(): string[] {
    const [root, ...others] = this.selectors;
    return [
      ...this.flags,
      ...this.passwords.values().map((hash) => `#${hash}`),
      ...root.rules,
      ...others.map(({ rules }) => `(${rules.join(" ")})`),
    ];
  }

  toUser(): User {
    const { name, tokenHash, serverWide } = this.user;
    return {
      name,
      tokenHash: this.passwords.has(tokenHash) ? tokenHash : "",
      admin: this.selectors.some(({ allowsEverything }) => allowsEverything),
      rules: this.grants,
      acl: { rules: this.rules },
      ...serverWide !== undefined && { serverWide },
    };
  }

  /**
   * Whether the user is enabled and has this password. It compares hashes, so the time of a comparison reveals nothing.
   */
  accepts(password: string): boolean {
    return this.isOn && (this.takesAnyPassword || this.passwords.has(hashOfPassword(password)));
  }

  /**
   * Applies the rules in order.
   *
   * @throws RuleError if one is invalid. This object must then be discarded
   */
  apply(rules: readonly string[], check?: NameCheck): this {
    for (const rule of rules) {
      const fault = rule === "" ? undefined : this.#apply(hashed(rule), check);
      if (fault !== undefined) throw new RuleError(rule, fault);
    }
    return this;
  }

  #apply(rule: string, check?: NameCheck): string | undefined {
    const word = rule.toLowerCase();
    if (/^[#!]/.test(rule)) return this.#applyToPasswords(rule);
    if (word === "resetkeys" || word === "resetchannels") this.#dissolveGrants();
    if (word === "on" || word === "off") this.isOn = word === "on";
    else if (/^(skip-)?sanitize-payload$/.test(word)) this.#payloadFlag = word;
    else if (word === "clearselectors") this.selectors = [this.selectors[0]];
    else if (word === "nopass" || word === "resetpass") {
      this.passwords.clear();
      this.takesAnyPassword = word === "nopass";
    } else if (word === "reset") {
      this.apply(words("off resetpass resetkeys resetchannels clearselectors sanitize-payload -@all"));
    } else if (rule.startsWith("(") && rule.endsWith(")")) {
      const selector = new Selector();
      this.selectors.push(selector);
      return rule.slice(1, -1).split(" ").filter(Boolean).map((each) => selector.apply(each, check)).find(
        Boolean,
      );
    } else return this.selectors[0].apply(rule, check);
  }

  #applyToPasswords(rule: string): string | undefined {
    const hash = rule.slice(1);
    if (!PASSWORD_HASH.test(hash)) {
      return "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters";
    }
    if (rule[0] === "#") {
      this.passwords.add(hash);
      this.takesAnyPassword = false;
    } else if (!this.passwords.delete(hash)) {
      return "The password you are trying to remove from the user does not exist";
    }
  }

  #dissolveGrants(): void {
    const grants = new Grants(this.grants);
    const [root] = this.selectors;
    for (const pattern of grants.patterns(KeyAccess.WRITE)) {
      root.addKeys(pattern, Right.Both);
      root.channels.add(pattern);
    }
    for (const pattern of grants.patterns(KeyAccess.READ)) root.addKeys(pattern, Right.Read);
    this.grants = [];
  }
}

/** Returns the default rules of a user that no ACL rule has changed. */
function impliedRules({ tokenHash, admin }: User): string[] {
  const password = PASSWORD_HASH.test(tokenHash) ? [`#${tokenHash}`] : [];
  return ["on", ...password, ...admin ? ALL_RIGHTS : ["+@all", ...ADMIN_DENIALS]];
}

/** A new user with these rules. Without any it is off, and may do nothing. */
export function userWith(name: string, rules: readonly string[] = []): User {
  return new Acl({ name, tokenHash: "", admin: false, rules: [], acl: { rules: [...rules] } }).toUser();
}

/** The default user of a cluster without TLS, until a rule changes it. */
export const OPEN_DEFAULT: User = userWith(DEFAULT_USER, ["on", "nopass", ...ALL_RIGHTS]);

/** Returns the rule with a clear-text password replaced by its hash. */
export function hashed(rule: string): string {
  return /^[<>]/.test(rule) ? (rule[0] === ">" ? "#" : "!") + hashOfPassword(rule.slice(1)) : rule;
}

/** The user's line in ACL LIST, and in an ACL file. */
export function lineOf(user: User): string {
  return ["user", user.name, ...Acl.shown(user).rules].join(" ");
}

export const UNMATCHED = "Unmatched parenthesis in acl selector";

/**
 * Joins the words of each selector into one rule.
 *
 * @throws RuleError
 */
export function rulesIn(given: readonly string[]): string[] {
  const rules: string[] = [];
  for (let first = 0, last = 0; first < given.length; first = ++last) {
    while (given[first]!.startsWith("(") && !given[last]!.endsWith(")")) {
      if (++last === given.length) throw new RuleError(given[first]!, UNMATCHED);
    }
    rules.push(given.slice(first, last + 1).join(" "));
  }
  return rules;
}
