// Remembers who is logged in. A session ends half an hour after its last visit.
import { connect } from "kv-client";

// Long enough for a failover on an overloaded machine.
const kv = connect(undefined, { timeoutMs: 60_000 });
const ttlMs = 30 * 60_000;

const id = crypto.randomUUID();
await kv.put(`session:${id}`, { user: "ada", visits: 0 }, { ttlMs });
for (let i = 0; i < 3; i++) {
  const session = (await kv.get(`session:${id}`)).json();
  await kv.put(`session:${id}`, { ...session, visits: session.visits + 1 }, { ttlMs });
}
console.log((await kv.get(`session:${id}`)).text());
