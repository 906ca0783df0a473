/**
 * The changes that Redis has made to the C code of Lua 5.1, and that kv makes to the compiled interpreter. README.md
 * says how kv covers Redis' other changes.
 */

import { Buffer } from "node:buffer";
import { assert } from "../platform/assert.ts";

/** A replacement of WebAssembly instructions, which are given in hexadecimal. `find` occurs once in the module's code. */
interface Patch {
  readonly name: string;
  readonly find: string;
  readonly replace: string;
}

const PATCHES: readonly Patch[] = [
  {
    // `luaS_newlstr` skips `length >> 5` bytes after each one that it hashes. Long strings that differ in a few places,
    // such as the jobs of a queue, then share one chain of the string table. Now it skips `length & 0`.
    name: "hash all bytes of a string",
    // local.get 2; i32.const 5; i32.shr_u; local.tee 4; i32.const -1; i32.xor
    find: "2002 4105 76 2204 417f 73",
    // local.get 2; i32.const 0; i32.and; local.tee 4; i32.const -1; i32.xor
    replace: "2002 4100 71 2204 417f 73",
  },
  {
    // `luaD_precall` makes room for `maxstacksize` values, but a function with `...` also gets a copy of its
    // `numparams` named parameters (CVE-2014-5461).
    name: "make room for the parameters of a variadic function",
    // local.tee 11; i32.load8_u offset=75; local.tee 6
    find: "220b 2d004b 2206",
    // local.tee 11; i32.load8_u offset=75; local.get 11; i32.load8_u offset=73; i32.add; local.tee 6
    replace: "220b 2d004b 200b 2d0049 6a 2206",
  },
];

/** Returns the bodies of the interpreter's functions, with all patches applied. */
export function patched(bodies: readonly Uint8Array[]): Uint8Array[] {
  const result = bodies.map(({ buffer, byteOffset, length }) => Buffer.from(buffer, byteOffset, length));
  for (const { name, find, replace } of PATCHES) {
    const sought = bytesOf(find);
    const places = result.flatMap((body, index) => body.includes(sought) ? [index] : []);
    const body = result[places[0] ?? 0]!;
    const at = body.indexOf(sought);
    assert(places.length === 1 && at === body.lastIndexOf(sought), `the patch to ${name} fits in one place`);
    result[places[0]!] = Buffer.concat([
      body.subarray(0, at),
      bytesOf(replace),
      body.subarray(at + sought.length),
    ]);
  }
  return result;
}

function bytesOf(hexadecimal: string): Buffer {
  return Buffer.from(hexadecimal.replaceAll(" ", ""), "hex");
}
