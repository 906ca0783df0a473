/**
 * A standalone server that was a member goes on answering greetings, so that the machines that it has left do not
 * serve.
 */

import type { LocalNode } from "./local_state.ts";
import type { FormerMember } from "./member_files.ts";
import type { Services } from "../platform/ports.ts";
import { peers } from "../rpc/server_messages.ts";
import { Greeting } from "../../proto/gen/kv/v1/peers.ts";
import { greetedLayoutOf } from "./layouts.ts";

const BLANK = Greeting.decode(new Uint8Array());

/**
 * Makes a standalone server that was a member answer greetings. It greets nobody itself, because its directory may be a
 * copy.
 */
export function answerGreetings(
  services: Services,
  node: LocalNode,
  { address, aloneSince }: FormerMember,
): void {
  services.unary(peers.hello, () => ({
    ...BLANK,
    address,
    aloneSince,
    nodeId: node.self.id,
    clusterId: node.clusterId ?? "",
    ...node.lastRing ? greetedLayoutOf(node.lastRing.settings) : { msn: 0 },
  }));
}
