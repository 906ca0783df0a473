/** The part of a command's context that the JSON code uses. */

import type { Context } from "../context.ts";

export type Surroundings = Pick<Context, "spend" | "spent" | "retryAfter">;
