// Follows the settings of a program while somebody changes them.
import { connect } from "kv-client";

// Long enough for a failover on an overloaded machine.
const kv = connect(undefined, { timeoutMs: 60_000 });
for await (const change of kv.watch({ prefix: "settings:" })) {
  if (change.type === "ready") console.log("ready");
  if (change.type === "put") console.log(change.entry.key, "is", change.entry.json());
  if (change.type === "put" && change.entry.json() === "the end") break;
}
