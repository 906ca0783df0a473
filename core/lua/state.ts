/** A Lua state: the stack operations of the C API, with binary strings, and with their work accounted for. */

import { writeBinary } from "../platform/bytes.ts";
import { type Machine, outOfMemory, SCRATCH_BYTES } from "./machine.ts";

/** The results of `lua_type`. */
export const Type = {
  None: -1,
  Nil: 0,
  Boolean: 1,
  LightUserdata: 2,
  Number: 3,
  String: 4,
  Table: 5,
  Function: 6,
} as const;
const TYPE_NAMES = [
  "nil",
  "boolean",
  "userdata",
  "number",
  "string",
  "table",
  "function",
  "userdata",
  "thread",
];

/** Pseudo-indices. */
export const REGISTRY = -10000;
export const GLOBALS = -10002;
export const FIRST_UPVALUE = -10003;

/** A C function: it finds its arguments on the stack, pushes its results, and returns their number. */
export type HostFunction = (lua: Lua) => number;

/** The limit for nested tables in functions that recurse on JavaScript's stack. */
export const DEPTH_MAX = 1000;

const CALL_UNITS = 0.1;
const STRING_UNITS = 0.1;
/** It also bounds the strings that a script makes JavaScript hold. */
const STRING_BYTES_PER_UNIT = 256;
const SHORT_STRING_MAX = 48;
/** The scratch buffer: the length of a result, a `lua_Debug`, a C string, and the bytes of a string that is pushed. */
const Scratch = { Length: 0, Debug: 16, CString: 256, String: 1024 } as const;
/** Offsets in a `lua_Debug`. */
const Debug = { Source: 16, Line: 20 } as const;
const BINARY_CHUNK_MARK = "\x1b";

export class Lua {
  /** The running coroutine. */
  L = 0;
  readonly #pointers = new Map<HostFunction, number>();

  constructor(readonly machine: Machine) {}

  /** Accounts for work in JavaScript, in units of about a microsecond. */
  charge(units: number): void {
    this.machine.charge(units);
  }

  get top(): number {
    return this.machine.c.lua_gettop(this.L);
  }

  set top(index: number) {
    this.machine.c.lua_settop(this.L, index);
  }

  pop(count = 1): void {
    this.top = -count - 1;
  }

  /** Moves the top value to this index, and shifts the others up. */
  insert(index: number): void {
    this.machine.c.lua_insert(this.L, index);
  }

  /** Pops a value into this index. */
  replace(index: number): void {
    this.machine.c.lua_replace(this.L, index);
  }

  /** Makes room on the stack. A host function starts with 20 free slots, and nothing checks a push. */
  reserve(slots: number): void {
    if (!this.machine.c.lua_checkstack(this.L, slots)) this.fail("stack overflow");
  }

  type(index: number): number {
    return this.machine.c.lua_type(this.L, index);
  }

  typeName(index: number): string {
    return TYPE_NAMES[this.type(index)] ?? "no value";
  }

  isAbsent(index: number): boolean {
    return this.type(index) <= Type.Nil;
  }

  /** Whether it is a number, or a string that converts to one. */
  isNumeric(index: number): boolean {
    return this.machine.c.lua_isnumber(this.L, index) !== 0;
  }

  toBoolean(index: number): boolean {
    return this.machine.c.lua_toboolean(this.L, index) !== 0;
  }

  /** 0 unless it is numeric. */
  toNumber(index: number): number {
    return this.machine.c.lua_tonumber(this.L, index);
  }

  /** The address of a table, function or userdata; otherwise 0. */
  toPointer(index: number): number {
    return this.machine.c.lua_topointer(this.L, index);
  }

  /** Undefined unless it is a string or a number. A number becomes a string on the stack too. */
  toText(index: number): string | undefined {
    const pointer = this.machine.c.lua_tolstring(this.L, index, this.machine.scratch + Scratch.Length);
    return pointer === 0 ? undefined : this.#textAt(pointer);
  }

  checkType(index: number, type: number): void {
    this.machine.c.luaL_checktype(this.L, index, type);
  }

  checkNumber(index: number): number {
    return this.machine.c.luaL_checknumber(this.L, index);
  }

  /** The argument without its fraction; `fallback`, if there is one, for an absent argument. */
  checkInteger(index: number, fallback?: number): number {
    return fallback !== undefined && this.isAbsent(index)
      ? fallback
      : Math.trunc(this.checkNumber(index)) || 0;
  }

  checkText(index: number): string {
    return this.#textAt(
      this.machine.c.luaL_checklstring(this.L, index, this.machine.scratch + Scratch.Length),
    );
  }

  /** A view of a string argument, valid while it is on the stack. The caller accounts for reading it. */
  checkBytes(index: number): Uint8Array {
    const { c, bytes, words, scratch } = this.machine;
    const pointer = c.luaL_checklstring(this.L, index, scratch + Scratch.Length);
    return new Uint8Array(bytes.buffer, pointer, words[(scratch + Scratch.Length) / 4]);
  }

  pushNil(): void {
    this.machine.c.lua_pushnil(this.L);
  }

  /** Pushes the light userdata NULL. */
  pushNull(): void {
    this.machine.c.lua_pushlightuserdata(this.L, 0);
  }

  pushBoolean(value: boolean): void {
    this.machine.c.lua_pushboolean(this.L, Number(value));
  }

  pushNumber(value: number): void {
    this.machine.c.lua_pushnumber(this.L, value);
  }

  pushString(value: string | Uint8Array): void {
    const pointer = this.#copyIn(value);
    this.machine.c.lua_pushlstring(this.L, pointer, value.length);
    this.#release(pointer);
  }

  pushCopy(index: number): void {
    this.machine.c.lua_pushvalue(this.L, index);
  }

  pushTable(items = 0, fields = 0): void {
    this.machine.c.lua_createtable(this.L, items, fields);
  }

  /** Pops the upvalues. Each distinct `fn` is kept for good, so it must not be created during a script. */
  pushFunction(fn: HostFunction, upvalues = 0): void {
    let pointer = this.#pointers.get(fn);
    if (pointer === undefined) {
      pointer = this.machine.addFunction((L) => {
        const caller = this.L;
        this.L = L;
        try {
          this.charge(CALL_UNITS);
          const results = fn(this);
          // A pause that had to wait for `pcall` can come now.
          this.machine.worked(0);
          return results;
        } finally {
          this.L = caller;
        }
      });
      this.#pointers.set(fn, pointer);
    }
    this.machine.c.lua_pushcclosure(this.L, pointer, upvalues);
  }

  // No table access below calls a metamethod.

  /** Replaces the key on the top by its value, and returns the value's type. */
  get(table: number): number {
    this.machine.c.lua_rawget(this.L, table);
    return this.type(-1);
  }

  /** Pops a key and a value. */
  set(table: number): void {
    this.machine.c.lua_rawset(this.L, table);
  }

  /** Pushes the field, and returns its type. */
  getField(table: number, name: string): number {
    this.pushString(name);
    return this.get(belowOneMore(table));
  }

  /** Pops the value. */
  setField(table: number, name: string): void {
    this.pushString(name);
    this.insert(-2);
    this.set(belowOneMore(table));
  }

  /** Pushes the item, and returns its type. */
  getItem(table: number, n: number): number {
    this.machine.c.lua_rawgeti(this.L, table, n);
    return this.type(-1);
  }

  /** Pops the value. */
  setItem(table: number, n: number): void {
    this.machine.c.lua_rawseti(this.L, table, n);
  }

  /** Pops a key, and pushes the next key and its value, if there is one. */
  next(table: number): boolean {
    return this.machine.c.lua_next(this.L, table) !== 0;
  }

  /** Sets fields of the table on the top. */
  setFields(fields: Readonly<Record<string, HostFunction | number | string>>): void {
    for (const [name, value] of Object.entries(fields)) {
      if (typeof value === "function") this.pushFunction(value);
      else if (typeof value === "number") this.pushNumber(value);
      else this.pushString(value);
      this.setField(-2, name);
    }
  }

  /** Replaces a C function in the table on the top. `original` runs it on the wrapper's stack, with the same upvalue. */
  wrap(name: string, wrapper: (lua: Lua, original: () => number) => number): void {
    const { c } = this.machine;
    this.getField(-1, name);
    const pointer = c.lua_tocfunction(this.L, -1);
    let instance = c;
    let native = this.machine.functionAt(pointer);
    const original = () => {
      if (instance !== this.machine.c) {
        [instance, native] = [this.machine.c, this.machine.functionAt(pointer)];
      }
      return native(this.L);
    };
    this.pushFunction((lua) => wrapper(lua, original), c.lua_getupvalue(this.L, -1, 1) === 0 ? 0 : 1);
    this.setField(-3, name);
    this.pop();
  }

  /** Compiles source text, and pushes the function, or else the error message. */
  load(source: string, chunkName: string): boolean {
    // Lua does not verify bytecode. Behind a space it is source text, with a syntax error.
    const text = source.startsWith(BINARY_CHUNK_MARK) ? ` ${source}` : source;
    const pointer = this.#copyIn(text);
    const status = this.machine.c.luaL_loadbuffer(this.L, pointer, text.length, this.#cString(chunkName));
    this.#release(pointer);
    return status === 0;
  }

  call(args: number, results: number): void {
    this.machine.c.lua_call(this.L, args, results);
  }

  /** Pushes one result, or else the error. */
  tryCall(args: number): boolean {
    return this.machine.c.lua_pcall(this.L, args, 1, 0) === 0;
  }

  /** Raises the value on the top as a Lua error. */
  raise(): never {
    return this.machine.c.lua_error(this.L);
  }

  /** Raises a Lua error, prefixed with the position of the caller. */
  fail(message: string): never {
    this.machine.c.luaL_where(this.L, 1);
    this.pushString(message);
    this.machine.c.lua_concat(this.L, 2);
    return this.raise();
  }

  failArgument(index: number, message: string): never {
    return this.machine.c.luaL_argerror(this.L, index, this.#cString(message));
  }

  /** The chunk name and line of a function on a coroutine's call stack; the line is -1 in a C function. */
  frame(L: number, level: number): { source: string; line: number } | undefined {
    const { c, bytes, words, scratch } = this.machine;
    const record = scratch + Scratch.Debug;
    if (!c.lua_getstack(L, level, record)) return undefined;
    c.lua_getinfo(L, this.#cString("Sl"), record);
    const source = words[(record + Debug.Source) / 4]!;
    return {
      source: bytes.toString("latin1", source, bytes.indexOf(0, source)),
      line: words[(record + Debug.Line) / 4]!,
    };
  }

  #textAt(pointer: number): string {
    const { bytes, words, scratch } = this.machine;
    const length = words[(scratch + Scratch.Length) / 4]!;
    this.charge(STRING_UNITS + length / STRING_BYTES_PER_UNIT);
    return bytes.toString("latin1", pointer, pointer + length);
  }

  #copyIn(value: string | Uint8Array): number {
    const { c, bytes, scratch } = this.machine;
    this.charge(STRING_UNITS + value.length / STRING_BYTES_PER_UNIT);
    const fits = value.length <= SCRATCH_BYTES - Scratch.String;
    const pointer = fits ? scratch + Scratch.String : c.malloc(value.length) || outOfMemory();
    if (typeof value !== "string") bytes.set(value, pointer);
    else if (value.length <= SHORT_STRING_MAX) writeBinary(value, bytes, pointer);
    else bytes.write(value, pointer, "latin1");
    return pointer;
  }

  #release(pointer: number): void {
    if (pointer !== this.machine.scratch + Scratch.String) this.machine.c.free(pointer);
  }

  /** A long text is cut. */
  #cString(text: string): number {
    const pointer = this.machine.scratch + Scratch.CString;
    writeBinary(`${text.slice(0, Scratch.String - Scratch.CString - 1)}\0`, this.machine.bytes, pointer);
    return pointer;
  }
}

/** The index of the same value after one push. */
function belowOneMore(index: number): number {
  return index < 0 && index > REGISTRY ? index - 1 : index;
}
