/** Reads the keys of a running cluster with their contents. It is no snapshot. */

import { inTurn, readLive } from "./collections/live.ts";
import { isCollectionType } from "./collections/parts.ts";
import type { Entry } from "./entry.ts";
import { keyName } from "./key_list.ts";
import { keysIn, type ListedKey, type Scope } from "./listing.ts";
import type { Client } from "../client/api.ts";
import { readBinary } from "../platform/bytes.ts";
import { KvError } from "../platform/errors.ts";
import type { Clock } from "../platform/ports.ts";
import { RedisCalls } from "../router/calls.ts";

/** So many keys are read at once. */
const KEYS_AT_ONCE = 32;

/** Sorted by database, then by key. Several collections are read at once. */
export async function* entriesIn(client: Client, clock: Clock, scope: Scope): AsyncGenerator<Entry> {
  const [redis, waiting] = [new RedisCalls(client), [] as ListedKey[]];
  async function* flush(): AsyncGenerator<Entry> {
    for await (const group of inTurn(waiting.splice(0).map((listed) => entriesOf(redis, clock, listed)))) {
      yield* group;
    }
  }
  for await (const listed of keysIn({ client, clock }, scope)) {
    if (listed.type === "string" && waiting.length === 0) yield listed;
    else if (waiting.push(listed) === KEYS_AT_ONCE) yield* flush();
  }
  yield* flush();
}

async function* entriesOf(redis: RedisCalls, clock: Clock, listed: ListedKey): AsyncGenerator<Entry> {
  const { space, key, value, type } = listed;
  if (type === "string") return yield listed;
  try {
    if (!isCollectionType(type)) throw new KvError("refused", "only a newer kv can read its type");
    const reading = {
      call: redis.callIn(space),
      key: readBinary(key),
      type,
      nowMs: () => clock.wallMs(),
    };
    // A key that has gone meanwhile still needs its last line, and then expires at once.
    for await (const live of readLive(reading)) yield { space, key, value, ...live };
  } catch (cause) {
    if (!(cause instanceof KvError)) throw cause;
    throw new KvError(cause.code, `${keyName(key, space)}: ${cause.message}`, {}, { cause });
  }
}
