// Lets each user in 100 times a minute.
import { connect } from "kv-client";

// Long enough for a failover on an overloaded machine.
const kv = connect(undefined, { timeoutMs: 60_000 });
const mayCall = async (user) => await kv.add(`calls:${user}`, 1, { ttlMs: 60_000 }) <= 100;

await mayCall("grace"); // so that the connections are open
const startMs = performance.now();
const answers = await Promise.all(Array.from({ length: 200 }, () => mayCall("ada")));
const tookMs = Math.round(performance.now() - startMs);
console.log(`${answers.filter(Boolean).length} of ${answers.length} calls allowed, in ${tookMs} ms`);
