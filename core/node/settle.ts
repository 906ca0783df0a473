/** What reads of many keys need of the transaction layer. */

import type { Transactions } from "../txn/transactions.ts";

/** Waits until the slot's committed state has the acknowledged writes of its delegated keys. */
export type Settle = Transactions["settle"];
