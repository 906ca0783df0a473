// Does a job on one machine at a time. If that machine dies, another one begins 3 s later.
import { connect } from "kv-client";

// Long enough for a failover on an overloaded machine.
const kv = connect(undefined, { timeoutMs: 60_000 });
const lock = await kv.lock("nightly-report", { ttlMs: 3000 });
console.log("begins with token", lock.token);
for (let step = 0; step < 10 && !lock.lost.aborted; step++) {
  await new Promise((resolve) => setTimeout(resolve, 20)); // the work
}
console.log("ends with token", lock.token);
await lock.release();
