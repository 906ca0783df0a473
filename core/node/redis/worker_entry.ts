/** Where the thread of a worker starts. It must only be imported dynamically: that makes it a file of its own in a bundle. */

import { parentOfThread } from "../../platform/threads.ts";
import type { FromRun, ToRun } from "../../txn/worker/protocol.ts";

export const ENTRY_URL: string = import.meta.url;

const parent = parentOfThread<ToRun, FromRun>();
if (parent !== undefined) {
  void Promise.all([import("../../txn/worker/hosts.ts"), import("./runnable_unit.ts")])
    .then(([{ serve }, { parseUnit }]) => serve(parent, parseUnit));
}
