/** The part of a node's status that names keys which a transaction at an unavailable slot holds. */

import { keyOfName, keyStartIn, spaceOfName } from "../keyspace/rows.ts";
import { bytesFromBinary } from "../platform/bytes.ts";
import type { Caller } from "../platform/ports.ts";
import { isDatabase } from "../platform/spaces.ts";
import { rangeOf } from "../ring/keys.ts";
import { type GrantScope, isGroup, isPrefix } from "../txn/delegation/names.ts";
import type { Transactions } from "../txn/transactions.ts";
import type { WaitingKeys } from "../../proto/gen/kv/v1/kv.ts";

/**
 * The most waiting keys that a status names, which keeps it far below the size limit of a message. A key longer than
 * `NAME_BYTES_MAX` is given as a prefix.
 */
const NAMED_MAX = 100;
const NAME_BYTES_MAX = 4096;

/**
 * Reports the keys that wait for overdue transactions, or undefined if there are none. It counts all, and names those
 * that the caller may read, the longest wait first.
 */
export function waitingKeys(
  overdue: ReturnType<Transactions["overdue"]>,
  caller: Caller,
  nowMs: number,
): WaitingKeys | undefined {
  if (overdue.length === 0) return undefined;
  const named = overdue.filter(({ name }) => mayRead(caller, name))
    .sort((a, b) => a.wantedSinceMs - b.wantedSinceMs).slice(0, NAMED_MAX);
  return {
    count: overdue.length,
    slots: [...new Set(overdue.map(({ slot }) => slot))],
    holders: [...new Set(overdue.map(({ holder }) => holder))],
    named: named.map(({ name, wantedSinceMs }) => ({
      key: bytesFromBinary(keyOfName(name).slice(0, NAME_BYTES_MAX)),
      isPrefix: isGroup(name) || isPrefix(name) || name.length > keyStartIn(name) + NAME_BYTES_MAX,
      database: spaceOfName(name),
      waitedMs: nowMs - wantedSinceMs,
    })),
  };
}

function mayRead(caller: Caller, name: GrantScope): boolean {
  if (!isDatabase(spaceOfName(name))) return false;
  const key = bytesFromBinary(keyOfName(name));
  const { from, until } = rangeOf(key);
  return (isGroup(name) || isPrefix(name)
    ? caller.refusalOfAll(from, until)
    : caller.refusal("read", key)) === undefined;
}
