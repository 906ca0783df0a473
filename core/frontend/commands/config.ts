/** CONFIG. kv has its own settings, so most of Redis' parameters describe kv's behaviour and do not control it. */

import { map, withSubcommands } from "./subcommands.ts";
import { configureAcl } from "../acl/set_user.ts";
import { ACL_FAULTS, aclParameters } from "../acl/settings.ts";
import { Observer } from "../diagnosis/observer.ts";
import { integer, type Parameter, PARAMETERS } from "../diagnosis/settings.ts";
import { quotable } from "../errors.ts";
import { LIMITS } from "../limits.ts";
import { askPeers, type PeerPart } from "../peers.ts";
import type { ClientSession, Server, SessionCommand } from "../session.ts";
import { Stats } from "../stats.ts";
import type { Args } from "../../keyspace/redis/command.ts";
import { wrongArity } from "../../keyspace/redis/errors.ts";
import { matchesGlob } from "../../keyspace/redis/glob.ts";
import { parseInteger } from "../../keyspace/redis/numbers.ts";
import { CommandError, OK, type Reply } from "../../keyspace/redis/reply.ts";
import { splitAddress } from "../../platform/address.ts";
import { KvError } from "../../platform/errors.ts";
import { MAXMEMORY_FAULTS, maxmemoryOf, setMaxmemory, usageOf } from "./maxmemory.ts";
import { sourceOf } from "./replication.ts";
import { isEventClasses, lettersOf } from "../../ring/keyspace_events.ts";
import { LARGE_LEVEL } from "../../ring/ring.ts";

const EVENTS = "notify-keyspace-events";
const TRACKED_KEYS = "tracking-table-max-keys";
const VALUE_BYTES_MAX = 1024;
const MASTER_WAIT_MS = 1000;

type Values = Readonly<Record<string, string>>;

/** Parameters that can be changed, and are kept in one place. */
interface Family<Context = ClientSession> {
  values(context: Context): Values | Promise<Values>;
  /** For each of its parameters: why a value is invalid. */
  readonly faults: ReadonlyMap<string, (value: string) => string | undefined>;
  /** Gets valid changes of its own parameters. */
  apply(context: Context, changes: ReadonlyMap<string, string>): unknown;
}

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
  readonly values = { ...WITHOUT_EFFECT };
}

function faultsOf(parameters: Readonly<Record<string, Parameter>>): Family["faults"] {
  return new Map(
    Object.entries(parameters).map(([name, { read, form }]) => [
      name,
      (value) => read(value) === undefined ? `argument must be ${form}` : undefined,
    ]),
  );
}

function unchecked(names: readonly string[]): Family["faults"] {
  return new Map(names.map((name) => [name, () => undefined]));
}

/** Libraries send it at each start, so the present value needs no master. An older master does not know the call. */
async function storeEvents({ server, account: { client } }: ClientSession, classes: string): Promise<void> {
  const { level, keyspaceEvents } = await client.ring(), letters = lettersOf(classes);
  const isKnown = letters === keyspaceEvents && letters === lettersOf(server.keyspaceEvents.text);
  if (level >= LARGE_LEVEL && !isKnown) {
    server.keyspaceEvents.adopt(await client.admin.setKeyspaceEvents(classes));
  }
}

/** It holds at this front end even if no master stores it. */
async function setEvents(session: ClientSession, classes: string): Promise<void> {
  const { server, world: { clock, log } } = session;
  if (isEventClasses(classes)) {
    const stored = storeEvents(session, classes).catch((error) => {
      if (!(error instanceof KvError) || error.code === "forbidden") throw error;
      log("warn", `${EVENTS} may have changed only at this front end; set it again`, {
        error: error.message,
      });
    });
    const late = Promise.withResolvers<void>();
    await Promise.race([stored, late.promise]).finally(clock.after(MASTER_WAIT_MS, late.resolve));
  }
  await server.keyspaceEvents.set(classes);
}

/** Each front end has these in its memory, and passes a change on to the others. */
const OF_EACH_FRONT_END: readonly Family<{ readonly server: Server }>[] = [
  {
    values: ({ server: { limits } }) => ({
      maxclients: `${limits.connections}`,
      timeout: `${limits.idleMs / 1000}`,
    }),
    faults: faultsOf({ maxclients: integer(LIMITS.connections, 1), timeout: integer(0, 0) }),
    apply: ({ server }, changes) =>
      server.limit({
        connections: Number(changes.get("maxclients") ?? server.limits.connections),
        idleMs: 1000 * Number(changes.get("timeout") ?? server.limits.idleMs / 1000),
      }),
  },
  {
    values: ({ server }) => ({ [TRACKED_KEYS]: `${server.trackingBudget.keysMax}` }),
    faults: faultsOf({ [TRACKED_KEYS]: integer(LIMITS.trackedKeys, 0) }),
    apply({ server: { trackingBudget } }, changes) {
      trackingBudget.keysMax = Number(changes.get(TRACKED_KEYS));
      trackingBudget.enforce();
    },
  },
  {
    values: ({ server }) => server.shared(Observer).settings.texts,
    faults: faultsOf(PARAMETERS),
    apply: ({ server }, changes) => server.shared(Observer).configure(Object.fromEntries(changes)),
  },
  {
    values: ({ server }) => server.shared(Accepted).values,
    faults: unchecked(Object.keys(WITHOUT_EFFECT)),
    apply: ({ server }, changes) =>
      Object.assign(server.shared(Accepted).values, Object.fromEntries(changes)),
  },
];

function sharedFamilyOf(name: string) {
  return OF_EACH_FRONT_END.find(({ faults }) => faults.has(name));
}

export const CONFIG_PARTS: Readonly<Record<string, PeerPart>> = {
  "config|set"(server, _, [name = "", value = ""]) {
    if (FAULTS.get(name)?.(value) === undefined) {
      sharedFamilyOf(name)?.apply({ server }, new Map([[name, value]]));
    }
    return [];
  },
  "config|resetstat"(server, _, [expired = "", evicted = ""]) {
    server.stats = new Stats({ expiredKeys: parseInteger(expired), evictedKeys: parseInteger(evicted) });
    return [];
  },
};

/** Those whose change can fail come first. */
const FAMILIES: readonly Family[] = [
  {
    values: ({ server }) => ({ [EVENTS]: server.keyspaceEvents.text }),
    faults: unchecked([EVENTS]),
    apply: (session, changes) => setEvents(session, changes.get(EVENTS)!),
  },
  { values: aclParameters, faults: ACL_FAULTS, apply: configureAcl },
  {
    values: (session) =>
      maxmemoryOf(session).then(({ bytes, policy }) => ({
        "maxmemory": `${bytes}`,
        "maxmemory-policy": policy,
      })),
    faults: MAXMEMORY_FAULTS,
    apply: setMaxmemory,
  },
  ...OF_EACH_FRONT_END,
  {
    // The login at a followed Redis is never shown.
    faults: unchecked(["masteruser", "masterauth"]),
    values: () => ({}),
    apply: ({ server }, changes) =>
      changes.forEach((value, name) => server.process.sourceLogin?.set(name, value)),
  },
];
const FAULTS = new Map(FAMILIES.flatMap(({ faults }) => [...faults]));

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
      "port": String(splitAddress(address).port),
      "proto-max-bulk-len": String(Math.min(limits.requestBytes, 2 ** 29)),
      "replicaof": "",
      "slaveof": "",
      "replica-read-only": "yes",
      "slave-read-only": "yes",
      ...parameters,
    }).filter(([name]) => !FAULTS.has(name)),
  );
}

async function get(session: ClientSession, args: Args): Promise<Reply> {
  const changeable = await Promise.all(FAMILIES.map((family) => family.values(session)));
  const source = (await sourceOf(session))?.join(" ") ?? "";
  const facts = factsOf(session).set("replicaof", source).set("slaveof", source);
  const all = [...facts, ...changeable.flatMap((values) => Object.entries(values))];
  const patterns = args.slice(2).map((pattern) => pattern.toLowerCase());
  return map(...all.filter(([name]) => patterns.some((pattern) => matchesGlob(pattern, name))).flat());
}

/** Sets all parameters or none. */
async function set(session: ClientSession, args: Args): Promise<Reply> {
  if (args.length % 2 !== 0) throw wrongArity("config|set");
  const facts = factsOf(session);
  const changes = new Map<string, string>();
  for (let i = 2; i < args.length; i += 2) {
    const name = args[i]!.toLowerCase(), value = args[i + 1]!;
    const failed = (why: string) =>
      new CommandError(`ERR CONFIG SET failed (possibly related to argument '${name}') - ${why}`);
    if (!facts.has(name) && !FAULTS.has(name)) {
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
    changes.set(name, value);
  }
  for (const family of FAMILIES) {
    const own = new Map([...changes].filter(([name]) => family.faults.has(name)));
    if (own.size > 0) await family.apply(session, own);
  }
  const shared = [...changes].filter(([name]) => sharedFamilyOf(name) !== undefined);
  await Promise.all(shared.map((change) => askPeers(session, "config|set", change)));
  return OK;
}

async function resetStats(session: ClientSession): Promise<Reply> {
  const usage = await usageOf(session);
  session.server.stats = new Stats(usage);
  await askPeers(session, "config|resetstat", [`${usage.expiredKeys}`, `${usage.evictedKeys}`]);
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
