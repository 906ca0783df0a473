/** No run finds in the engine's memory what an earlier one has left there. */

import { assert, assertEquals } from "@std/assert";
import { Buffer } from "node:buffer";
import { Engine } from "../../../core/lua/engine.ts";
import type { Lua } from "../../../core/lua/state.ts";

const SECRET = "s3cr3t";
const HOST = { spend() {} };

/** Each has the secret in another place outside the heap. */
const USES: Record<string, (lua: Lua) => void> = {
  "a short argument": (lua) => lua.pushString(SECRET),
  "a long argument": (lua) => lua.pushString(SECRET.padStart(60_000)),
  "an argument that is not ASCII": (lua) => lua.pushString(SECRET.padStart(20_000, "\xff")),
  "the name of a chunk": (lua) => lua.load("", SECRET),
  "a buffer deep in the C stack": (lua) => {
    const nest =
      "local function f(n) return n == 0 and ('S3CR3T'):lower() or ('x'):gsub('x', function() f(n - 1) end) end";
    lua.load(`${nest} f(50)`, "test");
    lua.call(0, 0);
  },
};

for (const [name, use] of Object.entries(USES)) {
  Deno.test(`lua: nothing stays of ${name}`, async () => {
    const engine = await Engine.load(() => {});
    const memoryAfter = (body: (lua: Lua) => void) =>
      engine.run(engine.base, HOST, (lua) => {
        body(lua);
        return Buffer.from(lua.machine.bytes.subarray(0, 8 << 20));
      });
    const clean = memoryAfter(() => {});
    assert(memoryAfter(use).includes(SECRET));
    assertEquals(memoryAfter(() => {}).compare(clean), 0);
  });
}
