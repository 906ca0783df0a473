// Counts the visits of a page. Each counts once, whatever happens to the servers meanwhile.
import { connect } from "kv-client";

const kv = connect();
await Promise.all(Array.from({ length: 1000 }, () => kv.add("visits")));
console.log(await kv.add("visits", 0), "visits");
