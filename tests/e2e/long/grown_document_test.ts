/** A document that is larger than the whole memory budget of its servers. */

import { BUDGET_MIB, copyGrownValues } from "../redis/grown_values.ts";

Deno.test("a document that has grown beyond the budget passes through every tool", (t) =>
  copyGrownValues(t, ["document"], BUDGET_MIB + 6));
