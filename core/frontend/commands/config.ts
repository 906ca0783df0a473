/** CONFIG. kv has its own settings, so most of Redis' parameters describe kv's behaviour and do not control it. */

import { map, withSubcommands } from "./subcommands.ts";
import { configureAcl } from "../acl/set_user.ts";
import { ACL_FAULTS, aclParameters } from "../acl/settings.ts";
import { Observer } from "../diagnosis/observer.ts";
import { isParameter, PARAMETERS } from "../diagnosis/settings.ts";
import { quotable } from "../errors.ts";
import type { ClientSession, SessionCommand } from "../session.ts";
import { Stats } from "../stats.ts";
import type { Args } from "../../keyspace/redis/command.ts";
import { wrongArity } from "../../keyspace/redis/errors.ts";
import { matchesGlob } from "../../keyspace/redis/glob.ts";
import { CommandError, OK, type Reply } from "../../keyspace/redis/reply.ts";
import { splitAddress } from "../../platform/address.ts";
import { MAXMEMORY_FAULTS, maxmemoryOf, setMaxmemory, usageOf } from "./maxmemory.ts";

const EVENTS = "notify-keyspace-events";
const VALUE_BYTES_MAX = 1024;
const FAULTS = new Map([...MAXMEMORY_FAULTS, ...ACL_FAULTS]);

/** These tune Redis' encodings and snapshots. A change is accepted and read back, and has no effect. */
const WITHOUT_EFFECT: Readonly<Record<string, string>> = {
  "save": "",
  "stop-writes-on-bgsave-error": "no",
  "lazyfree-lazy-user-del": "no",
  "lazyfree-lazy-eviction": "no",
  "maxmemory-samples": "16",
  "lfu-log-factor": "10",
  "lfu-decay-time": "1",
  "list-max-ziplist-size": "-2",
  "list-max-listpack-size": "-2",
  "list-compress-depth": "0",
  "set-max-intset-entries": "512",
  "hash-max-ziplist-entries": "128",
  "hash-max-ziplist-value": "64",
  "hash-max-listpack-entries": "128",
  "hash-max-listpack-value": "64",
  "zset-max-ziplist-entries": "128",
  "zset-max-ziplist-value": "64",
  "zset-max-listpack-entries": "128",
  "zset-max-listpack-value": "64",
  "stream-node-max-entries": "100",
  "stream-node-max-bytes": "4096",
  "hll-sparse-max-bytes": "3000",
};

/** The present values of {@link WITHOUT_EFFECT}. */
class Accepted {
  readonly values = new Map(Object.entries(WITHOUT_EFFECT));
}

/** These state facts, and cannot be changed. */
function factsOf(
  { server: { limits, address, process: { parameters } } }: ClientSession,
): Map<string, string> {
  const unread = `0 ${limits.unreadBytes} ${limits.unreadMs / 1000}`;
  return new Map(
    Object.entries({
      "appendonly": "yes",
      "appendfsync": "always",
      "cluster-enabled": "no",
      "aclfile": "",
      "activedefrag": "no",
      "bind": splitAddress(address).host,
      "client-output-buffer-limit": `normal ${unread} slave 0 0 0 pubsub ${limits.unreadBytes} 0 0`,
      "client-query-buffer-limit": String(limits.requestBytes),
      "databases": "16",
      "io-threads": "1",
      "maxclients": String(limits.connections),
      "port": String(splitAddress(address).port),
      "proto-max-bulk-len": String(Math.min(limits.requestBytes, 2 ** 29)),
      "replicaof": "",
      "slaveof": "",
      "replica-read-only": "yes",
      "slave-read-only": "yes",
      "timeout": String(limits.idleMs / 1000),
      ...parameters,
    }).filter(([name]) => !isParameter(name) && !ACL_FAULTS.has(name)),
  );
}

async function get(session: ClientSession, args: Args): Promise<Reply> {
  const { bytes, policy } = await maxmemoryOf(session);
  const events = session.server.keyspaceEvents.text;
  const all = [
    ...factsOf(session),
    ...Object.entries(aclParameters(session)),
    ...Object.entries(session.shared(Observer).settings.texts),
    ...session.shared(Accepted).values,
    ...Object.entries({ [EVENTS]: events, "maxmemory": String(bytes), "maxmemory-policy": policy }),
  ];
  const patterns = args.slice(2).map((pattern) => pattern.toLowerCase());
  return map(...all.filter(([name]) => patterns.some((pattern) => matchesGlob(pattern, name))).flat());
}

/** Sets all parameters or none. */
async function set(session: ClientSession, args: Args): Promise<Reply> {
  if (args.length % 2 !== 0) throw wrongArity("config|set");
  const facts = factsOf(session), { values } = session.shared(Accepted);
  const changes = new Map<string, string>();
  for (let i = 2; i < args.length; i += 2) {
    const name = args[i]!.toLowerCase(), value = args[i + 1]!;
    const failed = (why: string) =>
      new CommandError(`ERR CONFIG SET failed (possibly related to argument '${name}') - ${why}`);
    if (
      name !== EVENTS && !isParameter(name) && !facts.has(name) && !values.has(name) &&
      !FAULTS.has(name)
    ) {
      throw new CommandError(
        `ERR Unknown option or number of arguments for CONFIG SET - '${quotable(args[i]!)}'`,
      );
    }
    if (changes.has(name)) throw failed("duplicate parameter");
    if (value.length > VALUE_BYTES_MAX) {
      throw failed(`the value is too long (limit: ${VALUE_BYTES_MAX} bytes)`);
    }
    if (facts.has(name) && facts.get(name) !== value.toLowerCase()) {
      throw failed("can't set immutable config");
    }
    const fault = FAULTS.get(name)?.(value);
    if (fault !== undefined) throw failed(fault);
    if (isParameter(name) && PARAMETERS[name].read(value) === undefined) {
      throw failed(`argument must be ${PARAMETERS[name].form}`);
    }
    changes.set(name, value);
  }
  if (changes.has(EVENTS)) await session.server.keyspaceEvents.set(changes.get(EVENTS)!);
  await configureAcl(session, changes);
  await setMaxmemory(session, changes);
  for (const [name, value] of changes) if (values.has(name)) values.set(name, value);
  session.shared(Observer).configure(Object.fromEntries(changes));
  return OK;
}

async function resetStats(session: ClientSession): Promise<Reply> {
  session.server.stats = new Stats(await usageOf(session));
  return OK;
}

function rewrite(): Reply {
  throw new CommandError("ERR The server is running without a config file");
}

/** The row. */
export const CONFIG_COMMAND: SessionCommand = {
  ...withSubcommands(
    { name: "config", arity: -2, flags: ["admin", "noscript"], group: "server" },
    {
      get: { arity: -3, usage: "<pattern> ...", run: get },
      set: { arity: -4, usage: "<parameter> <value> ...", run: set },
      resetstat: { arity: 2, run: resetStats },
      rewrite: { arity: 2, run: rewrite },
    },
  ),
  isSecret: (args, index) => args.slice(0, index).some((word) => /pass|auth|user/i.test(word)),
};
