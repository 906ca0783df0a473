/** WAIT, WAITAOF and TIME; the commands that tools probe a server with; and those that kv refuses, each with the way out. */

import { replicaCount } from "./replicas.ts";
import { FAILOVER_COMMAND } from "./failover.ts";
import { REWRITE_COMMAND } from "./rewrite.ts";
import { wishIn } from "../saving/save_points.ts";
import { save } from "../saving/saves.ts";
import { NO_REPLICAS } from "./sync.ts";
import { always, verbatim, withSubcommands } from "./subcommands.ts";
import { isVouchedFor } from "../loading/rules.ts";
import { MODULE_LIST } from "../modules.ts";
import { NO_BYTES } from "../output.ts";
import { type ClientSession, Encoded, type SessionCommand } from "../session.ts";
import { Microseconds } from "../../keyspace/microseconds.ts";
import type { Args } from "../../keyspace/protocol/args.ts";
import { timeReply } from "../../keyspace/redis/connection.ts";
import { syntaxError } from "../../keyspace/protocol/errors.ts";
import { parseCount, parseInteger, parseIntegerIn, parseTimeoutMs } from "../../keyspace/protocol/numbers.ts";
import { CommandError, type Reply } from "../../keyspace/protocol/reply.ts";

const WAIT_POLL_MS = 50;
const group = "server";

async function replicasInSync({ account }: ClientSession): Promise<number> {
  return replicaCount(await account.client.ring());
}

/**
 * Waits until `wanted` followers are in sync or the timeout passes, and returns their number. An acknowledged write is
 * on all in-sync replicas already, so it waits only if there are too few of them.
 */
async function awaitReplicas(session: ClientSession, wanted: number, timeout: string): Promise<number> {
  const { clock } = session.world;
  const untilMs = clock.monotonicMs() + (parseTimeoutMs(timeout) || Infinity);
  let count = await replicasInSync(session);
  let unblocked: { error: CommandError | undefined } | undefined;
  if (count >= wanted) return count;
  session.endWait = (error) => unblocked = { error };
  // The connection learns that it now waits for replicas, which is no sign of overload.
  session.link.resume();
  try {
    while (
      count < wanted && clock.monotonicMs() < untilMs && unblocked === undefined && !session.link.isEnded
    ) {
      await clock.sleep(Math.min(WAIT_POLL_MS, untilMs - clock.monotonicMs()));
      count = await replicasInSync(session);
    }
  } finally {
    session.endWait = undefined;
  }
  if (unblocked?.error !== undefined) throw unblocked.error;
  return count;
}

type Count = typeof awaitReplicas;

async function wait(session: ClientSession, args: Args, count: Count): Promise<Reply> {
  return await count(session, parseInteger(args[1]!), args[2]!);
}

/**
 * WAITAOF. It waits as WAIT does, since the owner and the in-sync replicas have also fsynced every acknowledged write.
 */
async function waitaof(session: ClientSession, args: Args, count: Count): Promise<Reply> {
  parseIntegerIn(args[1]!, 0, 1);
  return [1, await count(session, parseCount(args[2]!), args[3]!)];
}

/** Builds the row of WAIT or WAITAOF. In a MULTI or a script these commands do not wait. */
function waiting(name: string, arity: number, run: typeof wait): SessionCommand {
  const atOnce: Count = (session, _, timeout) => awaitReplicas(session, 0, timeout);
  return {
    name,
    arity,
    flags: [],
    group: "generic",
    run: (session, args) => run(session, args, awaitReplicas),
    runInMulti: (session, args) => run(session, args, atOnce),
  };
}

/** SHUTDOWN. As in Redis, the connection closes without a reply. */
async function shutdown(session: ClientSession, args: Args): Promise<Encoded> {
  const options = args.slice(1).map((word) => word.toLowerCase());
  const { shutdown } = session.server.process;
  if (!options.every((word) => /^(nosave|save|now|force|abort)$/.test(word))) throw syntaxError();
  if (shutdown === undefined) {
    throw new CommandError("ERR a client cannot stop kv: send SIGTERM to the process");
  }
  if (options.includes("abort")) throw new CommandError("ERR No shutdown in progress.");
  let wish = wishIn(options.join(" "));
  try {
    // As in Redis, a part of the data must not replace the file that is being loaded.
    if (wish === "save" && session.server.loading === undefined) {
      await save(session.server, { shard: session.shard });
      wish = "saved";
    }
  } catch (error) {
    if (!options.includes("force")) throw error;
  }
  shutdown(wish);
  session.link.quit();
  return new Encoded(NO_BYTES);
}

function versions({ server }: ClientSession): Reply {
  return verbatim(`kv ${server.process.version}, as Redis ver. ${server.parameters.get("redis-version")}\n`);
}

/** A command that kv does not run. */
function refused(name: string, arity: number, error: string): SessionCommand {
  const run = () => {
    throw new CommandError(`ERR ${error}`);
  };
  return { name, arity, flags: ["admin", "noscript"], group: "refused", run, isSecret: always };
}

const OWN_REPLICATION = "kv replicates by itself: use kv import and kv export to move data";
const container = (name: string) => ({ name, arity: -2, flags: ["noscript"], group }) as const;

/** The command table's rows for WAIT, TIME, SHUTDOWN and other commands about the server. */
export const SERVER_COMMANDS: readonly SessionCommand[] = [
  waiting("wait", 3, wait),
  waiting("waitaof", 4, waitaof),
  {
    name: "time",
    arity: 1,
    flags: ["fast"],
    group,
    run: ({ server, world }) => timeReply(server.shared(Microseconds).next(world.clock.wallMs())),
    needsNoCluster: always,
  },
  { name: "lolwut", arity: -1, flags: ["readonly", "fast"], group, run: versions },
  REWRITE_COMMAND,
  withSubcommands(container("module"), { list: { arity: 2, run: () => MODULE_LIST } }),
  refused("psync", -3, NO_REPLICAS),
  refused("migrate", -6, OWN_REPLICATION),
  FAILOVER_COMMAND,
  refused("debug", -2, "kv has no DEBUG command"),
  {
    name: "shutdown",
    arity: -1,
    flags: ["admin", "noscript", "no_multi"],
    group,
    run: shutdown,
    needsNoCluster: isVouchedFor,
  },
];
