// Follows the settings of a program while somebody changes them.
import { connect } from "kv-client";

const kv = connect();
for await (const change of kv.watch({ prefix: "settings:" })) {
  if (change.type === "ready") console.log("ready");
  if (change.type === "put") console.log(change.entry.key, "is", change.entry.json());
  if (change.type === "put" && change.entry.json() === "the end") break;
}
