import { assertEquals } from "@std/assert";
import { assert, known } from "../../../core/platform/assert.ts";
import { bugOf } from "./bugs.ts";

Deno.test("assert: what is true or known passes", () => {
  assert(1 <= 2, "1 <= 2");
  assertEquals([known(0, "zero"), known("", "nothing"), known(false, "no")], [0, "", false]);
});

Deno.test("assert: a bug is reported even if a caller catches all errors", () => {
  const swallowed = (step: () => void) => () => {
    try {
      step();
    } catch {
      // Like a caller that expects other errors.
    }
  };
  assertEquals(bugOf(swallowed(() => assert(2 <= 1, "2 <= 1"))), "this must be true, and is not: 2 <= 1");
  const owner: string | undefined = undefined;
  assertEquals(bugOf(() => known(owner, "the owner")), "this must be known, and is not: the owner");
});
