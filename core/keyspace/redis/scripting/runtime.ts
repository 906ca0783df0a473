/** Compiles and runs scripts and functions. A process has one Lua engine, which it loads when the first script arrives. */

import { Engine, LuaSyntaxError } from "../../../lua/engine.ts";
import { setGlobal } from "../../../lua/libraries/sandbox.ts";
import {
  type Image,
  LuaLimitError,
  type MachineLimits,
  SHARED_LIMITS,
  THREAD_LIMITS,
} from "../../../lua/machine.ts";
import { type Lua, REGISTRY, Type } from "../../../lua/state.ts";
import type { Ending, StackWork } from "../../../lua/thread.ts";
import { messageOf } from "../../../platform/errors.ts";
import { LruCache } from "../../../platform/lru_cache.ts";
import { sha1Hex } from "../../../platform/sha1.ts";
import { type Context, Refusal, SCRIPT_BYTES_MAX } from "../../context.ts";
import type { Steps } from "../../steps.ts";
import type { Args } from "../../protocol/args.ts";
import { ScriptMissing, type Session } from "../command.ts";
import { CommandError, type Reply } from "../../protocol/reply.ts";
import { type FunctionInfo, RedisApi, registryField } from "./api.ts";
import { lineAt, popReply, pushLongReply, trimLineEnds } from "./convert.ts";
import { parseLibrary, parseScript } from "./shebang.ts";
import { TrialReplies } from "./trial_replies.ts";

/**
 * The size limit of the cache of compiled scripts, and of that of libraries. Each also takes at most half as much as
 * Lua's heap.
 */
export const CACHE_BYTES_MAX = 32 * 1024 * 1024;

/** A compiled script. `image` is a saved state of the Lua machine, with the script's function on top of its stack. */
export interface Script {
  readonly image: Image;
  /** The flags in the script's shebang, or undefined if it has no shebang. */
  readonly flags: readonly string[] | undefined;
}

/** A library, after its top level has run. */
export interface Library {
  readonly image: Image;
  readonly name: string;
  /** The library's functions, by name in lower case. */
  readonly functions: ReadonlyMap<string, FunctionInfo>;
}

/** One call of a script or function. */
export interface Invocation {
  readonly image: Image;
  /** The script's SHA-1 or the function's name, for errors. */
  readonly name: string;
  readonly isFunction: boolean;
  readonly isReadOnly: boolean;
  readonly keys: Args;
  readonly args: Args;
}

const HASHED_BYTES_PER_FUEL = 512;
/** About the fuel for converting a result that fills the largest heap of a script on the event loop. */
const RESULT_FUEL_MAX = 600_000;

let loading: Promise<void> | undefined;
let loaded: Runtime | undefined;
/**
 * The reason why the engine's last load failed, kept until a command has reported it. The cause may be a passing
 * shortage.
 */
let failure: string | undefined;

/** Loads the engine ahead, and forgets all compiled scripts. A simulation calls it first, so that every run starts alike. */
export async function resetScripting(): Promise<void> {
  await loadForEventLoop();
  loaded?.forget();
}

/** The process's runtime. If it is not loaded yet, the command runs again when it is. */
export function runtimeFor(context: Context): Runtime {
  if (loaded !== undefined) return loaded;
  if (failure === undefined) return context.retryAfter(loadForEventLoop(context.limits.scriptBytesMax));
  const reason = failure;
  failure = undefined;
  throw new CommandError(
    `ERR the node cannot load its Lua engine, and tries again at the next script: ${reason}`,
  );
}

/** The flags of a script, or of a library's function. There are none unless it is compiled and cached. */
export function cachedFlags(sha: string, functionName?: string): readonly string[] {
  return loaded?.flagsOf(sha, functionName) ?? [];
}

/** Loads the engine of a worker's thread, which has a larger heap and never pauses. */
export function loadForLargeUnits(): Promise<void> {
  return load(THREAD_LIMITS);
}

/** The memory that scripts have taken in this thread. V8 does not count it, and Lua never returns it. */
export function scriptMemoryBytes(): number {
  return loaded?.engine.touchedBytes ?? 0;
}

function loadForEventLoop(heapBytesMax = SCRIPT_BYTES_MAX): Promise<void> {
  return load({ ...SHARED_LIMITS, heapBytesMax }).catch((error) => void (failure = messageOf(error)));
}

function load(limits: MachineLimits): Promise<void> {
  return loading ??= newRuntime(limits).then((runtime) => void (loaded = runtime), (error) => {
    loading = undefined;
    throw error;
  });
}

async function newRuntime(limits: MachineLimits): Promise<Runtime> {
  const api = new RedisApi();
  const engine = await Engine.load((lua, thread) => api.open(lua, thread), limits);
  return new Runtime(engine, api, Math.min(CACHE_BYTES_MAX, limits.heapBytesMax / 2));
}

/** Returns the SHA-1 of a text, and spends the command's fuel for it. */
export function hashOf(context: Context, text: string): string {
  context.spend(4 + Math.floor(text.length / HASHED_BYTES_PER_FUEL));
  return sha1Hex(text);
}

export class Runtime {
  /** The cache of compiled scripts, by SHA-1. */
  readonly #scripts: LruCache<Script>;
  readonly #libraries: LruCache<Library>;

  constructor(readonly engine: Engine, private readonly api: RedisApi, cacheBytesMax: number) {
    this.#scripts = new LruCache<Script>(cacheBytesMax, bytesOf);
    this.#libraries = new LruCache<Library>(cacheBytesMax, bytesOf);
  }

  forget(): void {
    this.#scripts.clear();
    this.#libraries.clear();
  }

  flagsOf(sha: string, functionName: string | undefined): readonly string[] | undefined {
    if (functionName === undefined) return this.#scripts.get(sha)?.flags;
    return this.#libraries.get(sha)?.functions.get(functionName.toLowerCase())?.flags;
  }

  /**
   * Returns the compiled script with this SHA-1. If it is not cached and `text` is absent, its text must have come with
   * the command.
   */
  script(session: Session, sha: string, text?: string): Script {
    const cached = this.#scripts.get(sha);
    if (cached !== undefined) return cached;
    const { source, flags } = parseScript(text ?? attachedText(session, sha));
    const image = this.#compile(session, source, "@user_script", "script (new function)");
    this.#scripts.set(sha, { image, flags });
    return { image, flags };
  }

  /** Returns the loaded library with this SHA-1. It finds the text as {@link script} does. */
  library(session: Session, sha: string, text?: string): Library {
    const cached = this.#libraries.get(sha);
    if (cached !== undefined) return cached;
    const { source, name } = parseLibrary(text ?? attachedText(session, sha));
    const functions = new Map<string, FunctionInfo>();
    const compiled = this.#compile(session, source, "@user_function", "function");
    const image = this.#extend(session, compiled, (lua) => {
      this.api.activity = { registered: functions };
      if (!lua.tryCall(0)) throw new CommandError(`ERR Error registering functions: ${errorText(lua)}`);
      lua.pop();
    });
    if (functions.size === 0) throw new CommandError("ERR No functions registered");
    this.#libraries.set(sha, { image, name, functions });
    return { image, name, functions };
  }

  /**
   * Runs a script or function, and returns its reply. It starts in RESP2, and neither its `setresp` nor its SELECT
   * outlasts it.
   */
  *invoke(session: Session, invocation: Invocation): Steps<Reply> {
    const trial = new TrialReplies();
    const { db, protocol } = session;
    session.protocol = 2;
    session.isInScript = true;
    const steps = this.engine.call(invocation.image, session, {
      prepare: (lua) => pushCall(lua, session, invocation),
      conclude: (lua, ending) => replyOf(lua, ending, session, invocation),
    });
    try {
      for (;; yield) {
        this.api.activity = { session, isReadOnly: invocation.isReadOnly, trial };
        const step = this.#guarded(() => steps.next());
        if (step.done) return step.value;
      }
    } finally {
      session.db = db;
      session.protocol = protocol;
      session.isInScript = false;
    }
  }

  #compile({ spend }: Context, source: string, chunkName: string, what: string): Image {
    try {
      return this.#guarded(() => this.engine.compile({ spend }, source, chunkName));
    } catch (error) {
      throw error instanceof LuaSyntaxError
        ? new CommandError(`ERR Error compiling ${what}: ${error.message}`)
        : error;
    }
  }

  /**
   * Runs `body` on a saved state of the Lua machine, and returns the resulting state. `body` gets no random numbers, so
   * a library's top level leaves the same state on every node.
   */
  #extend({ spend }: Context, image: Image, body: (lua: Lua) => void): Image {
    return this.#guarded(() => this.engine.extend(image, { spend }, body));
  }

  #guarded<T>(run: () => T): T {
    try {
      return run();
    } catch (error) {
      throw error instanceof LuaLimitError ? new Refusal("too-large", error.message) : error;
    } finally {
      this.api.activity = undefined;
    }
  }
}

function* pushCall(
  lua: Lua,
  session: Session,
  { name, isFunction, keys, args }: Invocation,
): StackWork<number> {
  if (isFunction) lua.getField(REGISTRY, registryField(name));
  yield* pushLongReply(lua, keys, session);
  if (!isFunction) setGlobal(lua, "KEYS");
  yield* pushLongReply(lua, args, session);
  if (!isFunction) setGlobal(lua, "ARGV");
  return isFunction ? 2 : 0;
}

/**
 * Pops the result or the error of a script. A result with shared parts may be far larger than Lua's heap, or endless.
 * It goes to a worker then.
 */
function* replyOf(
  lua: Lua,
  { isOk, place }: Ending,
  session: Session,
  { name }: Invocation,
): StackWork<Reply> {
  if (!isOk) {
    const where = place === undefined ? "" : ` script: ${name}, on ${place}.`;
    return { type: "error", text: trimLineEnds(errorText(lua) + where) };
  }
  const fuelMax = session.spent() + RESULT_FUEL_MAX;
  const steps = popReply(lua, session.protocol);
  for (;; yield) {
    const step = steps.next();
    if (step.done) return step.value;
    if (session.spent() > fuelMax) session.expect?.(Infinity);
  }
}

function bytesOf(compiled: Script | Library): number {
  let bytes = compiled.image.data.length + compiled.image.heap.length;
  if (!("functions" in compiled)) return bytes;
  for (const { name, description } of compiled.functions.values()) {
    bytes += name.length + (description?.length ?? 0);
  }
  return bytes;
}

/**
 * A cache that indexes by SHA-1 the Lua sources that were sent with a unit, so that a MULTI of many scripts hashes each
 * once.
 */
const attached = new WeakMap<readonly string[], ReadonlyMap<string, string>>();

function attachedText(session: Session, sha: string): string {
  const { scripts } = session;
  const bySha = attached.get(scripts) ?? new Map(scripts.map((text) => [hashOf(session, text), text]));
  attached.set(scripts, bySha);
  const text = bySha.get(sha);
  if (text === undefined) throw new ScriptMissing(`the script ${sha} is not cached`);
  return text;
}

/**
 * Returns the text of the error reply for the Lua error value on top of the stack. A plain value gets the code `ERR`.
 */
function errorText(lua: Lua): string {
  const type = lua.type(-1);
  if (type === Type.Boolean) return `ERR ${lua.toBoolean(-1)}`;
  if (type !== Type.Table) return `ERR ${hasText(type) ? lineAt(lua, -1) : lua.typeName(-1)}`;
  return hasText(lua.getField(-1, "err")) ? lineAt(lua, -1) : "ERR unknown error";
}

function hasText(type: number): boolean {
  return type === Type.String || type === Type.Number;
}
