/** SUBSCRIBE, UNSUBSCRIBE and their forms for patterns and shard channels. */

import { always } from "./subcommands.ts";
import { completed } from "../eager.ts";
import type { Topic } from "../../router/backend.ts";
import { sizeText } from "../limits.ts";
import { hasOnlyLocalMessages } from "../loading/rules.ts";
import { joined } from "../../platform/bytes.ts";
import { type ClientSession, Encoded, type SessionCommand } from "../session.ts";
import type { Args } from "../../keyspace/protocol/args.ts";
import { KeyRole, keysAt } from "../../keyspace/redis/key_specs.ts";
import { CommandError, encodeReply } from "../../keyspace/protocol/reply.ts";

const PREFIXES: Readonly<Record<Topic, string>> = { channel: "", pattern: "p", shard: "s" };
const TOPICS = Object.keys(PREFIXES) as Topic[];
/** The memory that a subscription is charged in addition to its name. */
const OVERHEAD_BYTES = 64;

function bytesOf(names: readonly string[]): number {
  return names.reduce((sum, name) => sum + name.length + OVERHEAD_BYTES, 0);
}

/**
 * Whether this channel or pattern is one of Redis Sentinel's events, such as `+switch-master`. The front end serves
 * such a subscription itself, without telling the nodes.
 */
function isEvent(
  { server: { sentinel }, isAuthenticated }: ClientSession,
  topic: Topic,
  name: string,
): boolean {
  return isAuthenticated ? sentinel.isEvent(topic, name) : sentinel.isOpenToAll(topic, name);
}

/**
 * Returns the number of subscriptions that a confirmation reports. Shard channels are counted apart from the others.
 */
function countOf({ subscriptions: { channel, pattern, shard } }: ClientSession, topic: Topic): number {
  return topic === "shard" ? shard.size : channel.size + pattern.size;
}

function confirmation(session: ClientSession, kind: string, name: string | null, count: number): Uint8Array {
  return encodeReply({ type: "push", items: [kind, name, count] }, session.protocol);
}

/** Subscribes to all of the names, which must be new, or to none. */
async function add(session: ClientSession, topic: Topic, names: readonly string[]): Promise<void> {
  if (names.length === 0) return;
  const { subscriptionBytes } = session.server.limits;
  if (session.subscriptionBytes + bytesOf(names) > subscriptionBytes) {
    throw new CommandError(`ERR too many subscriptions (limit: ${sizeText(subscriptionBytes)} of names)`);
  }
  // A message may follow the lane's confirmation at once, so the session must know the names before.
  for (const name of names) session.subscriptions[topic].add(name);
  session.subscriptionBytes += bytesOf(names);
  const routed = names.filter((name) => !isEvent(session, topic, name));
  session.server.sentinel.subscribed(session, topic, names);
  try {
    // While the server loads, subscriptions stay local. The end of the load registers them.
    if (routed.length > 0 && session.server.loading === undefined) {
      await completed((done) => session.lane.subscribe(topic, routed, done));
    }
  } catch (error) {
    for (const name of names) forget(session, topic, name);
    throw error;
  }
}

function forget(session: ClientSession, topic: Topic, name: string): boolean {
  if (!session.subscriptions[topic].delete(name)) return false;
  session.subscriptionBytes -= bytesOf([name]);
  return true;
}

async function subscribe(session: ClientSession, topic: Topic, names: Args): Promise<Encoded> {
  const added = new Set<string>();
  const before = countOf(session, topic);
  const replies = names.map((name) => {
    if (!session.subscriptions[topic].has(name)) added.add(name);
    return confirmation(session, `${PREFIXES[topic]}subscribe`, name, before + added.size);
  });
  await add(session, topic, [...added]);
  return new Encoded(joined(replies));
}

function unsubscribe(session: ClientSession, topic: Topic, given: Args): Encoded {
  const names = given.length > 0 ? given : [...session.subscriptions[topic]];
  const removed: string[] = [];
  const replies = (names.length > 0 ? names : [null]).map((name) => {
    if (name !== null && forget(session, topic, name) && !isEvent(session, topic, name)) removed.push(name);
    return confirmation(session, `${PREFIXES[topic]}unsubscribe`, name, countOf(session, topic));
  });
  if (removed.length > 0 && session.server.loading === undefined) session.lane.unsubscribe(topic, removed);
  return new Encoded(joined(replies));
}

/**
 * Calls `change`, such as a switch of the user, which ends the session's subscriptions, and then subscribes to them
 * again. If that fails, the connection is closed, since it may miss messages.
 */
export async function resubscribing(session: ClientSession, change: () => void): Promise<void> {
  const before = TOPICS.map((topic) => ({ topic, names: [...session.subscriptions[topic]] }));
  change();
  try {
    for (const { topic, names } of before) await add(session, topic, names);
  } catch {
    session.link.events.gap("the subscriptions could not be renewed for another user");
  }
}

/** The command table's rows for SUBSCRIBE, UNSUBSCRIBE and their forms for patterns and shard channels. */
export const SUBSCRIPTION_COMMANDS: readonly SessionCommand[] = TOPICS.flatMap((topic): SessionCommand[] => {
  const spec = { flags: ["pubsub", "noscript"], group: "pubsub", isAllowedWhileSubscribed: true } as const;
  const prefix = PREFIXES[topic];
  const channels = topic === "shard" && { keySpecs: [keysAt(1, KeyRole.ShardChannel, "rest")] };
  return [
    {
      ...spec,
      name: `${prefix}subscribe`,
      arity: -2,
      subscriptions: "adds",
      ...channels,
      ...topic === "shard" && { namesShardChannel: true },
      needsNoCluster: hasOnlyLocalMessages,
      isDiscovery: (s, args) => args.slice(1).every((name) => isEvent(s, topic, name)),
      run: (s, args) => subscribe(s, topic, args.slice(1)),
    },
    {
      ...spec,
      name: `${prefix}unsubscribe`,
      arity: -1,
      subscriptions: "removes",
      ...channels,
      needsNoCluster: always,
      isDiscovery: ({ isSubscribed }) => isSubscribed,
      run: (s, args) => unsubscribe(s, topic, args.slice(1)),
    },
  ];
});

const MESSAGE_KINDS = { channel: "message", pattern: "pmessage", shard: "smessage" } as const;

/** The push message that brings a published payload to a client that has subscribed to the channel or pattern `name`. */
export function messageReply(topic: Topic, name: string, channel: string, payload: string): string[] {
  return [MESSAGE_KINDS[topic], ...topic === "pattern" ? [name] : [], channel, payload];
}
