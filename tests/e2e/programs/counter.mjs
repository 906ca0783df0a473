// Counts the visits of a page. Each counts once, whatever happens to the servers meanwhile.
import { connect } from "kv-client";

// Long enough for a failover on an overloaded machine.
const kv = connect(undefined, { timeoutMs: 60_000 });
await Promise.all(Array.from({ length: 1000 }, () => kv.add("visits")));
console.log(await kv.add("visits", 0), "visits");
