/** `kv import --users`: copies the ACL users of a Redis, with the hashes of their passwords. */

import type { Endpoint } from "../../core/remote/endpoint.ts";
import { RedisConnection } from "../../core/remote/redis/connection.ts";
import type { Context } from "../framework/command.ts";
import { declarationsOf, requestFor } from "../../core/server/declarations.ts";
import { defaultUserOf } from "../../core/acl/passwords.ts";
import { Acl } from "../../core/acl/rules.ts";
import { bytesFromBinary } from "../../core/platform/bytes.ts";
import { KvError } from "../../core/platform/errors.ts";
import { DEFAULT_USER } from "../../core/platform/password.ts";
import { excerpt, utf8 } from "../../core/platform/text.ts";

/**
 * Copies the users of a Redis atomically, replacing those of the same names. A default user without a password is left
 * out, since it would open this cluster to anybody.
 */
export async function importUsers(context: Context, endpoint: Endpoint): Promise<void> {
  using redis = await RedisConnection.open(endpoint, endpoint, context.config.timeoutMs);
  const lines = (await redis.send<string[]>("ACL", "LIST")).map(bytesFromBinary).map((line) => {
    const values = new TextDecoder().decode(line).split(" ").slice(1).filter(Boolean);
    const name = excerpt(values[0] ?? "");
    const place = `the user ${name} of ${redis.address}`;
    if (utf8(line) === undefined) throw new KvError("invalid", `${place} is not in UTF-8: use ACL SETUSER`);
    return { values, name, place };
  }).filter(({ name, values }) =>
    !(name === DEFAULT_USER && values.includes("on") && values.includes("nopass"))
  );
  if (lines.length === 0) return context.io.err("the source has no users to copy");
  const client = await context.connect();
  const ring = await client.admin.latestRing();
  // The default user keeps its present passwords, so that the cluster's existing clients can still log in.
  const kept = [...new Acl(defaultUserOf(ring)).passwords].map((hash) => `#${hash}`);
  const declared = declarationsOf(lines).map((each) =>
    each.name === DEFAULT_USER ? { ...each, rules: [...each.rules, ...kept] } : each
  );
  await client.admin.changeUser(requestFor(declared));
  context.io.err(`the users were copied: ${lines.map(({ name }) => name).join(", ")}`);
  for (const { name } of ring.users ?? []) {
    if (name === DEFAULT_USER || declared.some((each) => each.name === name)) continue;
    context.io.err(`warning: only kv has the user ${excerpt(name)}. ACL DELUSER removes it`);
  }
}
