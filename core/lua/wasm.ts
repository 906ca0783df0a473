/** Lua 5.1, compiled to WebAssembly. The import makes `deno bundle` and `deno compile` embed the file. */

import bytes from "lua-wasm" with { type: "bytes" };

export const LUA_WASM: Uint8Array = bytes;
