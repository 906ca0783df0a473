/** PUBSUB. It reports the subscriptions of all front ends, as far as the user may read their channels. */

import { withSubcommands } from "./subcommands.ts";
import type { Topic } from "../../router/backend.ts";
import type { SessionCommand } from "../session.ts";
import { subcommandSyntaxError } from "../../keyspace/redis/errors.ts";

function channels(topic: Topic): SessionCommand["run"] {
  return async ({ account }, args) => {
    if (args.length > 3) throw subcommandSyntaxError(args);
    const pattern = args[2];
    return [...(await account.backend.census(topic, { pattern })).keys()];
  };
}

function subscribers(topic: Topic): SessionCommand["run"] {
  return async ({ account }, [, , ...names]) => {
    const counts = names.length === 0 ? undefined : await account.backend.census(topic, { names });
    return names.flatMap((name) => [name, counts?.get(name) ?? 0]);
  };
}

/** The row. */
export const PUBSUB_COMMAND: SessionCommand = withSubcommands(
  { name: "pubsub", arity: -2, flags: ["pubsub"], group: "pubsub" },
  {
    channels: { arity: -2, usage: "[<pattern>]", run: channels("channel") },
    numsub: { arity: -2, usage: "[<channel> ...]", run: subscribers("channel") },
    numpat: { arity: 2, run: async ({ account }) => (await account.backend.census("pattern", {})).size },
    shardchannels: { arity: -2, usage: "[<pattern>]", run: channels("shard") },
    shardnumsub: { arity: -2, usage: "[<channel> ...]", run: subscribers("shard") },
  },
);
