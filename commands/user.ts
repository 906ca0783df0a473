/** `kv user`: manages users and their rights. */

import {
  clientFlags,
  type Command,
  type Context,
  ExitCode,
  flag,
  outputFlag,
  printOutcome,
  printResult,
  UsageError,
} from "./framework/command.ts";
import { bytesOf, oneLine } from "./framework/io.ts";
import { defaultUserOf, impliedPasswords, passwordsIn } from "../core/acl/passwords.ts";
import { OPEN_DEFAULT, userWith } from "../core/acl/rules.ts";
import { editing, nameFault } from "../core/acl/users.ts";
import { binaryFromText, bytesFromBinary } from "../core/platform/bytes.ts";
import { messageOf } from "../core/platform/errors.ts";
import { DEFAULT_USER } from "../core/platform/password.ts";
import { excerpt, jsonField, printable } from "../core/platform/text.ts";
import { systemRandom } from "../core/platform/system.ts";
import { hashOfToken } from "../core/tls/certificates.ts";
import { fileLines } from "../core/platform/text_input.ts";
import type { ChangeUserRequest } from "../proto/gen/kv/v1/admin.ts";
import { type Acl, KeyAccess, type User } from "../proto/gen/kv/v1/ring.ts";

const TOKEN_BYTES = 32;
const ACCESS: Readonly<Record<string, KeyAccess>> = {
  none: KeyAccess.NONE,
  read: KeyAccess.READ,
  write: KeyAccess.WRITE,
};
const WORDS = Object.keys(ACCESS);

export const userCommand: Command = {
  summary: "manage users and their rights",
  usage: "user list | user load FILE | user add|remove|allow|set NAME [RIGHT...] [flags]",
  description:
    `These are the users of Redis' ACL commands too. The Redis port always enforces their rights, and the
gRPC port does with TLS: see kv cert. A new user may do nothing until you allow it.

  list               prints the users and their rights
  add NAME           adds a user, who authenticates with the certificate of that name. With --token it
                     also prints a token, once: the user sets KV_TOKEN to it, and needs only ca.crt
  remove NAME        removes the user, and ends the user's open streams and watches
  allow NAME read    allows reading the keys that begin with PREFIX; without PREFIX, all keys
  allow NAME write   allows reading and writing them
  allow NAME none    denies access to them. Without PREFIX it revokes all rights
  allow NAME admin   allows everything, including kv admin and kv user
  set NAME 'RULES'   applies rules as ACL SETUSER does: passwords, commands, key and channel patterns
  load FILE          adds or replaces the users of an ACL file, or of the output of ACL LIST

PREFIX follows the right, and the longest matching one decides. A list or a watch needs read access
to its whole range. A user with a password sets KV_TOKEN to NAME:PASSWORD.`,
  examples: [
    "kv user add alice",
    "kv user allow alice write alice/",
    "kv user add backup --token",
    "kv user set shop_api 'on >secret ~shop:* +@all -@dangerous'",
    "kv user list",
  ],
  arity: [1, Infinity],
  choices: ["list", "add", "remove", "allow", "set", "load"],
  flags: [...clientFlags, outputFlag, flag("token", "with add: create a token for the user")],
  async run(context) {
    const { args: [action, given, ...words], flags } = context;
    if (flags.boolean("token") && action !== "add") throw new UsageError("--token is only for kv user add");
    if (action === "list" && given === undefined) return await list(context);
    if (
      given === undefined || action === "list" ||
      (action === "allow" || action === "set") !== words.length > 0
    ) {
      throw new UsageError(`usage: kv ${userCommand.usage.split(" [flags]")[0]}`);
    }
    if (action === "load") return await load(context, given);
    const name = binaryFromText(given);
    const isHidden = action === "add" && printable(given) !== given;
    const fault = isHidden ? "it has control characters" : nameFault(name);
    if (fault !== undefined) throw new UsageError(`"${excerpt(given)}" is not a valid user name: ${fault}`);
    if (action === "set") return await set(context, name, words);
    if (action === "add") return await add(context, name);
    const change: ChangeUserRequest["change"] = action === "remove"
      ? { $case: "remove", remove: true }
      : rightIn(words);
    return await send(context, { name, change });
  },
};

async function list(context: Context): Promise<number> {
  const client = await context.connect();
  const { users = [] } = await client.ring();
  const lines = users.map((user) => `${[shown(user.name), ...rightsOf(user)].join("\t")}\n`);
  const documents = users.map(({ name, admin, tokenHash, rules, acl }) => ({
    name: shown(name),
    admin,
    token: tokenHash !== "",
    rules: rules.map(({ prefix, access }) => ({ ...jsonField("prefix", prefix), access: WORDS[access] })),
    ...acl && { acl: shownRules(acl) },
  }));
  printResult(context, documents, lines.join(""));
  return ExitCode.done;
}

function shown(binary: string): string {
  return oneLine(bytesFromBinary(binary));
}

function shownRules({ rules }: Acl): string[] {
  return rules.filter((rule) => !/^(#|(skip-)?sanitize-payload$|resetchannels$)/.test(rule)).map(shown);
}

function rightsOf({ admin, rules, acl }: User): string[] {
  const grants = rules.map(({ prefix, access }) =>
    prefix.length === 0 ? WORDS[access]! : `${WORDS[access]} ${oneLine(prefix)}`
  );
  if (acl !== undefined) return [...grants, shownRules(acl).join(" ")];
  return admin ? ["admin"] : grants.length === 0 ? ["none"] : grants;
}

async function set(context: Context, name: string, words: readonly string[]): Promise<number> {
  const { rulesFor } = await import("../core/server/declarations.ts");
  const ring = await (await context.connect()).admin.latestRing();
  const hasImplied = name === DEFAULT_USER && impliedPasswords(ring).length > 0;
  const isOpen = hasImplied || (name === DEFAULT_USER && context.config.tls === "off");
  const initial = isOpen ? OPEN_DEFAULT : userWith(name);
  const present = hasImplied ? defaultUserOf(ring) : ring.users?.find((user) => user.name === name);
  const values = words.length === 1 ? words[0]!.split(" ") : words;
  const rules = rulesFor(present ?? initial, { values, place: "nothing was changed" });
  const passwords = { added: passwordsIn(name, values.map(binaryFromText)) };
  return await send(context, { ...editing([{ name, rules, initial }]), name, passwords });
}

async function load(context: Context, path: string): Promise<number> {
  const { declarationsOf, requestFor, userLinesIn } = await import("../core/server/declarations.ts");
  const declared = declarationsOf(userLinesIn(fileLines(path)));
  const names = declared.map(({ name }) => shown(name));
  if (declared.length === 0) throw new UsageError(`${path} declares no user`);
  await (await context.connect()).admin.changeUser(requestFor(declared));
  printOutcome(context, { names }, `${names.join("\n")}\n`, "the users were loaded");
  return ExitCode.done;
}

async function add(context: Context, name: string): Promise<number> {
  if (!context.flags.boolean("token")) {
    return await send(context, { name, change: { $case: "add", add: "" } });
  }
  const token = systemRandom.bytes(TOKEN_BYTES).toBase64({ alphabet: "base64url", omitPadding: true });
  const client = await context.connect();
  await client.admin.changeUser({ name, change: { $case: "add", add: hashOfToken(token) } });
  try {
    printResult(context, { name: shown(name), token }, `KV_TOKEN=${token}\n`);
  } catch (error) {
    // The output is the only copy of the token, so this is no success.
    throw new Error(
      `the user ${name} was added, but the token is lost, because writing to standard output failed: ` +
        `${messageOf(error)}. Run kv user remove ${name}, and add the user again`,
    );
  }
  return ExitCode.done;
}

async function send(context: Context, request: ChangeUserRequest): Promise<number> {
  const client = await context.connect();
  const { users = [] } = await client.admin.changeUser(request);
  const user = users.find(({ name }) => name === request.name);
  const text = `${[shown(request.name), ...user === undefined ? ["removed"] : rightsOf(user)].join("\t")}\n`;
  printOutcome(
    context,
    { name: shown(request.name) },
    text,
    `the change of the user ${request.name} was made`,
  );
  return ExitCode.done;
}

function rightIn([word = "", prefix = "", ...more]: readonly string[]): ChangeUserRequest["change"] {
  if (more.length > 0) throw new UsageError("give at most one prefix");
  if (word === "admin" && prefix === "") return { $case: "admin", admin: true };
  const access = WORDS.includes(word) ? ACCESS[word] : undefined;
  if (access !== undefined) return { $case: "allow", allow: { prefix: bytesOf(prefix), access } };
  throw new UsageError(
    word === "admin"
      ? "admin applies to all keys: omit the prefix"
      : `"${excerpt(word)}" is not a right: choose none, read, write or admin`,
  );
}
