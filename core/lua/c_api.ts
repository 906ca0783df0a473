/** The exports of the WebAssembly module that kv uses: Lua's C API and Emscripten's runtime. Pointers and booleans are numbers. */

type Call<Arguments extends number[], Result = void> = (...args: Arguments) => Result;
type AtIndex<Result = void> = Call<[L: number, index: number], Result>;
type OnState<Result = void> = Call<[L: number], Result>;

export interface CApi {
  readonly memory: WebAssembly.Memory;
  readonly __indirect_function_table: WebAssembly.Table;
  readonly __wasm_call_ctors: Call<[]>;
  readonly emscripten_stack_init: Call<[]>;
  readonly emscripten_stack_get_base: Call<[], number>;
  readonly emscripten_stack_get_end: Call<[], number>;
  readonly emscripten_stack_get_current: Call<[], number>;
  readonly _emscripten_stack_restore: Call<[pointer: number]>;
  readonly setThrew: Call<[threw: number, value: number]>;
  readonly malloc: Call<[bytes: number], number>;
  readonly free: Call<[pointer: number]>;

  readonly luaL_newstate: Call<[], number>;
  readonly luaopen_base: OnState<number>;
  readonly luaopen_math: OnState<number>;
  readonly luaopen_string: OnState<number>;
  readonly luaopen_table: OnState<number>;

  readonly lua_settop: AtIndex;
  readonly lua_insert: AtIndex;
  readonly lua_replace: AtIndex;
  readonly lua_pushvalue: AtIndex;
  readonly lua_checkstack: Call<[L: number, slots: number], number>;

  readonly lua_type: AtIndex<number>;
  readonly lua_objlen: AtIndex<number>;
  readonly lua_tonumber: AtIndex<number>;
  readonly lua_isnumber: AtIndex<number>;
  readonly lua_toboolean: AtIndex<number>;
  readonly lua_topointer: AtIndex<number>;
  readonly lua_tocfunction: AtIndex<number>;
  readonly lua_tolstring: Call<[L: number, index: number, length: number], number>;
  readonly luaL_checknumber: AtIndex<number>;
  readonly luaL_checklstring: Call<[L: number, index: number, length: number], number>;
  readonly luaL_checktype: Call<[L: number, index: number, type: number]>;

  readonly lua_pushlstring: Call<[L: number, pointer: number, length: number]>;
  readonly lua_pushcclosure: Call<[L: number, fn: number, upvalues: number]>;
  readonly lua_getupvalue: Call<[L: number, index: number, n: number], number>;

  readonly lua_createtable: Call<[L: number, items: number, fields: number]>;
  readonly lua_rawget: AtIndex;
  readonly lua_rawset: AtIndex;
  readonly lua_rawgeti: Call<[L: number, index: number, n: number]>;
  readonly lua_rawseti: Call<[L: number, index: number, n: number]>;
  readonly lua_next: AtIndex<number>;
  readonly lua_getmetatable: AtIndex<number>;
  readonly lua_setmetatable: AtIndex<number>;

  readonly luaL_loadbuffer: Call<[L: number, pointer: number, length: number, name: number], number>;
  readonly lua_dump: Call<[L: number, writer: number, data: number], number>;
  readonly lua_call: Call<[L: number, args: number, results: number]>;
  readonly lua_pcall: Call<[L: number, args: number, results: number, handler: number], number>;
  readonly lua_newthread: OnState<number>;
  readonly lua_tothread: AtIndex<number>;
  readonly lua_xmove: Call<[from: number, to: number, count: number]>;
  readonly lua_resume: Call<[L: number, args: number], number>;
  readonly lua_yield: Call<[L: number, results: number], number>;
  readonly lua_sethook: Call<[L: number, hook: number, mask: number, count: number], number>;
  readonly lua_concat: Call<[L: number, count: number]>;
  readonly lua_error: OnState<never>;
  readonly luaL_argerror: Call<[L: number, index: number, message: number], never>;
  readonly luaL_where: Call<[L: number, level: number]>;
  readonly lua_getstack: Call<[L: number, level: number, record: number], number>;
  readonly lua_getinfo: Call<[L: number, what: number, record: number], number>;
  readonly lua_gc: Call<[L: number, what: number, data: number], number>;
}
