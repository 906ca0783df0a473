/** `kv user`: manages users and their rights on key prefixes. */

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
import { messageOf } from "../core/platform/errors.ts";
import { excerpt, jsonField } from "../core/platform/text.ts";
import { systemRandom } from "../core/platform/system.ts";
import { hashOfToken } from "../core/platform/certificates.ts";
import { nameFault } from "../core/ring/users.ts";
import type { ChangeUserRequest } from "../proto/gen/kv/v1/admin.ts";
import { KeyAccess, type User } from "../proto/gen/kv/v1/ring.ts";

const TOKEN_BYTES = 32;
const ACCESS: Readonly<Record<string, KeyAccess>> = {
  none: KeyAccess.NONE,
  read: KeyAccess.READ,
  write: KeyAccess.WRITE,
};
const WORDS = Object.keys(ACCESS);

export const userCommand: Command = {
  summary: "manage users and their rights",
  usage: "user list | user add|remove NAME | user allow NAME none|read|write|admin [PREFIX] [flags]",
  description:
    `Rights are enforced in a cluster that uses TLS: see kv cert. A server certificate and an admin may do
everything. Any other user may do nothing until you allow it.

  list               prints the users and their rights
  add NAME           adds a user, who authenticates with the certificate of that name. With --token it
                     also prints a token, once: the user sets KV_TOKEN to it, and needs only ca.crt
  remove NAME        removes the user, and ends the user's open streams and watches
  allow NAME read    allows reading the keys that begin with PREFIX; without PREFIX, all keys
  allow NAME write   allows reading and writing them
  allow NAME none    denies access to them. Without PREFIX it revokes all rights
  allow NAME admin   allows everything, including kv admin and kv user

The longest matching prefix decides. A list or a watch needs read access to its whole range.`,
  examples: [
    "kv user add alice",
    "kv user allow alice write alice/",
    "kv user add backup --token",
    "kv user list",
  ],
  arity: [1, 4],
  choices: ["list", "add", "remove", "allow"],
  flags: [...clientFlags, outputFlag, flag("token", "with add: create a token for the user")],
  async run(context) {
    const { args: [action, name, ...words], flags } = context;
    if (flags.boolean("token") && action !== "add") throw new UsageError("--token is only for kv user add");
    if (action === "list" && name === undefined) return await list(context);
    if (name === undefined || action === "list" || (action === "allow") !== words.length > 0) {
      throw new UsageError(`usage: kv ${userCommand.usage.split(" [flags]")[0]}`);
    }
    const fault = nameFault(excerpt(name));
    if (fault !== undefined) throw new UsageError(fault);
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
  const lines = users.map((user) => `${[user.name, ...rightsOf(user)].join("\t")}\n`);
  const documents = users.map(({ name, admin, tokenHash, rules }) => ({
    name,
    admin,
    token: tokenHash !== "",
    rules: rules.map(({ prefix, access }) => ({ ...jsonField("prefix", prefix), access: WORDS[access] })),
  }));
  printResult(context, documents, lines.join(""));
  return ExitCode.done;
}

function rightsOf({ admin, rules }: User): string[] {
  if (admin) return ["admin"];
  if (rules.length === 0) return ["none"];
  return rules.map(({ prefix, access }) =>
    prefix.length === 0 ? WORDS[access]! : `${WORDS[access]} ${oneLine(prefix)}`
  );
}

async function add(context: Context, name: string): Promise<number> {
  if (!context.flags.boolean("token")) {
    return await send(context, { name, change: { $case: "add", add: "" } });
  }
  const token = systemRandom.bytes(TOKEN_BYTES).toBase64({ alphabet: "base64url", omitPadding: true });
  const client = await context.connect();
  await client.admin.changeUser({ name, change: { $case: "add", add: hashOfToken(token) } });
  try {
    printResult(context, { name, token }, `KV_TOKEN=${token}\n`);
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
  const text = `${[request.name, ...user === undefined ? ["removed"] : rightsOf(user)].join("\t")}\n`;
  printOutcome(context, { name: request.name }, text, `the change of the user ${request.name} was made`);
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
