/** Serves the front end of `kv call`: tells it the rules for Redis clients, and takes its lines for the audit log. */

import type { NodeSlots } from "./slots.ts";
import type { Services } from "../platform/ports.ts";
import { databases } from "../rpc/messages.ts";
import { Pause, type PortRules } from "../../proto/gen/kv/v1/databases.ts";

const NO_RULES: PortRules = { renamedCommands: [], pause: Pause.NO_PAUSE, parameters: "{}" };

/** Binds the calls. `ownRules` returns those of the Redis port in this process, if there is one. */
export function bindPortRules(
  services: Services,
  { expiry, ownership }: Pick<NodeSlots, "expiry" | "ownership">,
  ownRules: (() => PortRules | undefined) | undefined,
): void {
  services.unary(databases.getPortRules, () => {
    const own = ownRules?.() ?? NO_RULES;
    // Owners hear of the pauses at all ports. A former owner would not hear of the end.
    const heard = ownership.owned.length > 0 ? expiry.pause : Pause.NO_PAUSE;
    return { ...own, pause: Math.max(own.pause, heard) };
  });
  // `cluster/audit.ts` writes the line.
  services.unary(databases.logChange, () => ({}));
}
