/** The coroutine in which a script runs, so that the engine can pause it between two instructions of Lua's VM. */

import { GLOBALS, type Lua } from "./state.ts";

const Status = { Ok: 0, Yield: 1 } as const;
const COUNT_MASK = 8;
/** Offsets in a `lua_State`, of two 16-bit counters. The C API has no way to ask whether a coroutine can yield. */
const State = { CCalls: 52, BaseCCalls: 54 } as const;

/** How a script has ended. Its result, or else its error, is on the top of the stack. */
export interface Ending {
  readonly isOk: boolean;
  /** The chunk name and line where the error was raised. */
  readonly place?: string | undefined;
}

/**
 * Work on Lua's stack while no Lua function runs, such as the conversion of a large table. It should yield when
 * `Lua.isDue`. The engine then pauses, and the stack is the same afterwards.
 */
export type StackWork<T> = Generator<undefined, T, unknown>;

/** How a host function ends: the value on top of the stack is its result, or its error. */
export type Outcome = "return" | "raise";

/** Ends a host function that has paused, and pushes one value for it. */
export type Continuation = (lua: Lua) => StackWork<Outcome>;

/** The remaining work of a host function that has paused. It runs in steps of its own, and must not touch Lua. */
export type HostWork = Generator<void, Continuation, void>;

/**
 * The coroutine in which a script runs, so that it can pause. Lua 5.1 cannot yield across `pcall`, a metamethod or a C
 * function, so a pause waits until those have returned.
 */
export class ScriptThread {
  /** The coroutine's `lua_State` while it runs; otherwise 0. */
  #running = 0;
  readonly #hook: number;
  #hostWork: HostWork | undefined;

  constructor(private readonly lua: Lua) {
    this.#hook = lua.machine.addHook((L) => this.#pauseIfPossible(L));
  }

  /** Wraps `coroutine.running` and `coroutine.yield`, so that a script sees itself as the main thread. */
  open(lua: Lua): void {
    lua.getField(GLOBALS, "coroutine");
    lua.wrap("running", (lua, original) => {
      if (lua.L !== this.#running) return original();
      lua.pushNil();
      return 1;
    });
    lua.wrap("yield", (lua, original) => {
      if (lua.L !== this.#running) return original();
      lua.pushString("attempt to yield across metamethod/C-call boundary");
      return lua.raise();
    });
    lua.pop();
  }

  /** Replaces a function and its arguments by a coroutine that will call it. */
  create(args: number): void {
    const { lua } = this;
    const { c } = lua.machine;
    const thread = c.lua_newthread(lua.L);
    lua.insert(-args - 2);
    c.lua_xmove(lua.L, thread, args + 1);
  }

  /**
   * Runs the coroutine on top of the stack. Returns undefined if it has paused, which it does once it has used up a
   * slice of fuel.
   */
  resume(args: number): Ending | undefined {
    const { lua } = this;
    const { machine } = lua;
    const { c } = machine;
    const thread = this.#running = c.lua_tothread(lua.L, -1);
    this.#hostWork = undefined;
    machine.onDue = () => c.lua_sethook(thread, this.#hook, COUNT_MASK, 1);
    let status: number;
    try {
      status = c.lua_resume(thread, args);
    } finally {
      machine.onDue = undefined;
      this.#running = 0;
    }
    if (status === Status.Yield) return undefined;
    const place = status === Status.Ok ? undefined : this.#errorPlace(thread);
    if (status === Status.Ok) c.lua_settop(thread, 1);
    c.lua_xmove(thread, lua.L, 1);
    return { isOk: status === Status.Ok, place };
  }

  /**
   * Resumes a script that has paused inside a call to JavaScript. That call's result or error is on top of the stack.
   * Returns undefined if the script pauses again.
   */
  resumeWith(outcome: Outcome): Ending | undefined {
    const { lua } = this;
    const { c } = lua.machine;
    const thread = c.lua_tothread(lua.L, -2);
    // A script pauses only where nothing would catch an error.
    if (outcome === "raise") return { isOk: false, place: this.#errorPlace(thread) };
    c.lua_xmove(lua.L, thread, 1);
    return this.resume(1);
  }

  /**
   * Whether the JavaScript function that a script has called should pause the script: this much further fuel would use
   * up its slice, and Lua can yield here.
   */
  readonly shouldPause = (fuel: number): boolean =>
    this.lua.machine.isDueAfter(fuel) && this.#canYield(this.lua.L);

  /**
   * Pauses the script from within a JavaScript function that it has called, until `work` is done. Call it only if
   * {@link shouldPause} is true, and return its result to Lua at once.
   */
  pauseFor(work: HostWork): number {
    const { L, machine: { c } } = this.lua;
    this.#hostWork = work;
    c.lua_sethook(L, 0, 0, 0);
    return c.lua_yield(L, 0);
  }

  /** Takes the work that a paused script waits for, if a host function has paused it. */
  takeHostWork(): HostWork | undefined {
    const work = this.#hostWork;
    this.#hostWork = undefined;
    return work;
  }

  #pauseIfPossible(L: number): void {
    const { c } = this.lua.machine;
    c.lua_sethook(L, 0, 0, 0);
    if (this.#canYield(L)) c.lua_yield(L, 0);
  }

  /**
   * Whether `L` is the script's own coroutine, and is outside any C call. A coroutine that the script creates inherits
   * the hook, but its yield would only return to the script.
   */
  #canYield(L: number): boolean {
    const { bytes } = this.lua.machine;
    return L === this.#running &&
      bytes.readUInt16LE(L + State.CCalls) <= bytes.readUInt16LE(L + State.BaseCCalls);
  }

  /** Returns the chunk name and line at which the coroutine has failed, from the call stack that it keeps. */
  #errorPlace(thread: number): string | undefined {
    const raiser = this.lua.frame(thread, 0);
    const frame = raiser?.line === -1 ? this.lua.frame(thread, 1) : raiser;
    return frame && `${frame.source}:${frame.line}`;
  }
}
