/**
 * The scripting commands at an owner. The front end's rows of the same names hide them, and rewrite what clients send.
 *
 * - `EVAL` is the client's, and `EVALSHA` has its SHA-1 in lower case.
 * - `FCALL SHA@STAMP:NAME` names the function with the SHA-1 of its library, and the stamp at which that was looked up
 *   (`keyspace/stamps.ts`). If the SHA-1 is outdated or empty, or has no stamp, the owner looks it up.
 * - `SCRIPT SUBJECT ACTION ...` reads, and `FUNCTION SUBJECT ACTION ...` writes. A command without keys goes to the slot of
 *   its first argument, so the subject is the key of the row that it needs first. Each replies with one bulk string.
 */

import { sha1Hex } from "../../../platform/sha1.ts";
import type { Steps } from "../../steps.ts";
import type { Args } from "../../protocol/args.ts";
import type { RedisCommand, Session } from "../command.ts";
import { KeyRole, keysAt } from "../key_specs.ts";
import { syntaxError } from "../../protocol/errors.ts";
import { int64Of, parseInteger } from "../../protocol/numbers.ts";
import { CommandError, type Reply } from "../../protocol/reply.ts";
import {
  deleteLibrary,
  functionKey,
  isStampCurrent,
  loadLibraries,
  readCatalog,
  readCode,
  readStamp,
  readSystem,
} from "./libraries.ts";
import { cachedFlags, hashOf, runtimeFor } from "./runtime.ts";

const FIRST_KEY = 3;

/** The keys and arguments of an EVAL or FCALL. */
export function splitArguments(args: Args, notANumber?: string): { keys: Args; args: Args } {
  const count = parseInteger(args[2]!, notANumber);
  if (count > args.length - FIRST_KEY) {
    throw new CommandError("ERR Number of keys can't be greater than number of args");
  }
  if (count < 0) throw new CommandError("ERR Number of keys can't be negative");
  return { keys: args.slice(FIRST_KEY, FIRST_KEY + count), args: args.slice(FIRST_KEY + count) };
}

function findKeys(args: Args): Args {
  const count = Number(int64Of(args[2] ?? "") ?? 0);
  return count > 0 && count <= args.length - FIRST_KEY ? args.slice(FIRST_KEY, FIRST_KEY + count) : [];
}

/** The error of an FCALL whose function does not exist. */
export function functionNotFound(): CommandError {
  return new CommandError("ERR Function not found");
}

type Run = (session: Session, args: Args, isReadOnlyCommand: boolean) => Steps<Reply>;

function evaluate(
  session: Session,
  words: Args,
  isReadOnlyCommand: boolean,
  sha: string,
  text?: string,
): Steps<Reply> {
  const { keys, args } = splitArguments(words);
  const runtime = runtimeFor(session);
  const { image, flags } = runtime.script(session, sha, text);
  const isReadOnly = flags === undefined ? isReadOnlyCommand : declaresNoWrites(flags, isReadOnlyCommand);
  return runtime.invoke(session, { image, name: sha, isFunction: false, isReadOnly, keys, args });
}

/**
 * The function that an FCALL names, as the front end has looked it up: its name, the SHA-1 of its library, and the
 * digest of all libraries at that time.
 */
interface Called {
  readonly name: string;
  readonly sha: string;
  readonly stamp: string | undefined;
}

function functionIn([, word = ""]: Args): Called {
  const colon = word.indexOf(":");
  const at = word.lastIndexOf("@", colon);
  const name = word.slice(colon + 1);
  if (at < 0) return { name, sha: word.slice(0, colon), stamp: undefined };
  return { name, sha: word.slice(0, at), stamp: word.slice(at + 1, colon) };
}

/**
 * Returns the SHA-1 of the library that currently has the called function. Its code is returned too if it is another
 * library than the front end has looked up.
 */
function currentLibrary(session: Session, called: Called): [sha: string, code?: string] {
  const { name, stamp } = called;
  const isKnown = called.sha !== "" && stamp !== undefined && isStampCurrent(session, stamp);
  const sha = isKnown ? called.sha : readSystem(session, functionKey(name));
  if (sha === called.sha) return [sha];
  const code = sha && readCode(session, sha);
  if (sha === undefined || code === undefined) throw functionNotFound();
  return [sha, code];
}

function fcall(session: Session, args: Args, isReadOnlyCommand: boolean): Steps<Reply> {
  const called = functionIn(args);
  const [sha, code] = currentLibrary(session, called);
  const { keys, args: values } = splitArguments(args, "ERR Bad number of keys provided");
  const runtime = runtimeFor(session);
  const { image, functions } = runtime.library(session, sha, code);
  const info = functions.get(called.name.toLowerCase());
  if (info === undefined) throw functionNotFound();
  const isReadOnly = declaresNoWrites(info.flags, isReadOnlyCommand);
  return runtime.invoke(session, {
    image,
    name: info.name,
    isFunction: true,
    isReadOnly,
    keys,
    args: values,
  });
}

function flagsOfFunction(args: Args): readonly string[] {
  const { sha, name } = functionIn(args);
  return cachedFlags(sha, name);
}

function declaresNoWrites(flags: readonly string[], mustDeclare: boolean): boolean {
  if (flags.includes("no-writes")) return true;
  if (mustDeclare) throw new CommandError("ERR Can not execute a script with write flag using *_ro command.");
  return false;
}

function read(session: Session, [, subject = "", action, text = ""]: Args): Reply {
  switch (action) {
    case "compile": {
      const sha = hashOf(session, text);
      runtimeFor(session).script(session, sha, text);
      return sha;
    }
    case "locate":
    case "source": {
      const sha = readSystem(session, subject);
      if (sha === undefined) throw functionNotFound();
      if (action === "source") return readCode(session, sha) ?? "";
      return `${sha}@${readStamp(session)}`;
    }
    case "list":
      return JSON.stringify(readCatalog(session));
    case "export":
      return JSON.stringify(
        readCatalog(session).map((each) => ({ ...each, code: readCode(session, each.sha) })),
      );
    default:
      throw syntaxError();
  }
}

function change(session: Session, [, , action = "", ...rest]: Args): Reply {
  if (["load", "append", "replace", "flush"].includes(action)) {
    return loadLibraries(session, action, rest).join(" ");
  }
  if (action !== "delete") throw syntaxError();
  deleteLibrary(session, rest[0] ?? "");
  return "";
}

function withReadOnlyForm(
  name: string,
  run: Run,
  flagsOf: (args: Args) => readonly string[],
): RedisCommand[] {
  const allowsOom = (args: Args) => flagsOf(args).includes("allow-oom");
  const spec = { arity: -3, findKeys, allowsOom, group: "scripting", isScripted: true } as const;
  return [
    {
      ...spec,
      name,
      flags: ["noscript", "may_replicate"],
      keySpecs: [keysAt(2, KeyRole.ReadAndUpdate, "count")],
      run: (session, args) => run(session, args, false),
    },
    {
      ...spec,
      name: `${name}_ro`,
      flags: ["noscript", "readonly"],
      keySpecs: [keysAt(2, KeyRole.Read, "count")],
      run: (session, args) => run(session, args, true),
    },
  ];
}

/** The commands that run a script or function. */
export const INVOKING_COMMANDS: readonly RedisCommand[] = [
  ...withReadOnlyForm(
    "eval",
    (session, args, ro) => evaluate(session, args, ro, hashOf(session, args[1]!), args[1]),
    ([, text = ""]) => cachedFlags(sha1Hex(text)),
  ),
  ...withReadOnlyForm(
    "evalsha",
    (session, args, ro) => evaluate(session, args, ro, args[1]!),
    ([, sha = ""]) => cachedFlags(sha),
  ),
  ...withReadOnlyForm("fcall", fcall, flagsOfFunction),
];

export const SCRIPTING_COMMANDS: readonly RedisCommand[] = [
  ...INVOKING_COMMANDS,
  {
    name: "script",
    arity: -2,
    flags: ["noscript", "readonly"],
    group: "scripting",
    isScripted: true,
    run: read,
  },
  {
    name: "function",
    arity: -2,
    flags: ["noscript", "write"],
    group: "scripting",
    isScripted: true,
    run: change,
  },
];
