/** Gets a value by one call to any server, which passes it on to the key's owner. Neither the ring nor a stream is needed. */

import type { Versioned } from "./api.ts";
import type { Address, Transport } from "../platform/ports.ts";
import { kv } from "../rpc/messages.ts";
import type { GetRequest } from "../../proto/gen/kv/v1/kv.ts";

export async function getThrough(
  transport: Transport,
  server: Address,
  request: GetRequest,
  timeoutMs: number,
): Promise<Versioned | undefined> {
  const { found, value, version, ttlMs } = await transport.call(server, kv.get, request, timeoutMs);
  if (!found) return undefined;
  return ttlMs === 0 ? { value, version } : { value, version, ttlMs };
}
