/** The Lua engine: a sandbox with the libraries that Redis' scripts expect, in which every run starts from an image. */

import { openBit } from "./libraries/bit.ts";
import { openCjson } from "./libraries/cjson.ts";
import { openCmsgpack } from "./libraries/cmsgpack.ts";
import { widenIntegers } from "./libraries/numbers.ts";
import { Random } from "./libraries/random.ts";
import { openStandardLibraries, seal } from "./libraries/sandbox.ts";
import { openStruct } from "./libraries/struct.ts";
import { type Image, loadLuaModule, Machine } from "./machine.ts";
import { Lua } from "./state.ts";

/** What a run needs from outside. */
export interface Host {
  /** Accounts for work, in units of about a microsecond. It throws to end the run. */
  spend(units: number): void;
  /** Uniform in [0, 1). Without it, `math.random` is an error. */
  readonly random?: () => number;
}

const Gc = { Collect: 2, CountKiB: 3, SetPause: 6 } as const;
const DEFAULT_PAUSE_PERCENT = 200;
/** A run's memory is dropped as a whole, so collecting pays only once it has allocated this much. */
const UNCOLLECTED_KIB = 1024;

export class Engine {
  /** The sandbox, before any script. */
  readonly base: Image;
  readonly #lua: Lua;
  readonly #random = new Random();

  /** @param addGlobals adds the embedder's own globals, before all become read-only */
  static async load(addGlobals: (lua: Lua) => void): Promise<Engine> {
    return new Engine(new Machine(await loadLuaModule()), addGlobals);
  }

  private constructor(machine: Machine, addGlobals: (lua: Lua) => void) {
    const lua = this.#lua = new Lua(machine);
    this.base = this.extend(machine.blank, { spend() {} }, () => {
      lua.L = machine.c.luaL_newstate();
      openStandardLibraries(lua);
      widenIntegers(lua);
      this.#random.open(lua);
      for (const open of [openBit, openCjson, openCmsgpack, openStruct, addGlobals]) open(lua);
      seal(lua);
    });
  }

  /**
   * Calls `body` on a copy of the image. Nothing of the run remains. Throws what the host or a host function throws, or a
   * `LuaLimitError`.
   */
  run<T>(image: Image, host: Host, body: (lua: Lua) => T): T {
    this.#random.reset(host.random);
    return this.#lua.machine.run(image, host.spend, () => body(this.#lua));
  }

  /** Like {@link run}, but returns the state that `body` leaves, with its stack. */
  extend(image: Image, host: Host, body: (lua: Lua) => void): Image {
    return this.run(image, host, (lua) => {
      body(lua);
      const gc = (what: number, data = 0) => lua.machine.c.lua_gc(lua.L, what, data);
      // A collection sets the threshold of the next one, as a percentage of what is live.
      gc(Gc.SetPause, DEFAULT_PAUSE_PERCENT + Math.floor(100 * UNCOLLECTED_KIB / gc(Gc.CountKiB)));
      gc(Gc.Collect);
      gc(Gc.SetPause, DEFAULT_PAUSE_PERCENT);
      return lua.machine.image();
    });
  }
}
