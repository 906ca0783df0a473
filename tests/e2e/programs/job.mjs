// Does a job on one machine at a time. If that machine dies, another one begins 3 s later.
import { connect } from "kv-client";

const kv = connect();
const lock = await kv.lock("nightly-report", { ttlMs: 3000 });
console.log("begins with token", lock.token);
for (let step = 0; step < 10 && !lock.lost.aborted; step++) {
  await new Promise((resolve) => setTimeout(resolve, 20)); // the work
}
console.log("ends with token", lock.token);
await lock.release();
