/** The gRPC services by which others use a node's slots. */

import { bindKeyCalls } from "../cluster/key_calls.ts";
import type { RingKeeper } from "../cluster/rings.ts";
import { Databases } from "./databases.ts";
import { bindDump } from "./dump.ts";
import { Executor } from "./native/executor.ts";
import { bindFill } from "./fill.ts";
import { Holds } from "./holds.ts";
import { Lists } from "./listing.ts";
import { OperateStream } from "./native/operate_stream.ts";
import { inspectionOf } from "./reports.ts";
import type { NodeSlots } from "./slots.ts";
import { UnaryCalls } from "./native/unary_calls.ts";
import type { Services, World } from "../platform/ports.ts";
import { checkSlots } from "../ring/keys.ts";
import { checkMeant } from "../ring/ring.ts";
import { admin, kv } from "../rpc/messages.ts";
import { cluster } from "../rpc/server_messages.ts";
import type { Config } from "../platform/config.ts";

/** Binds the calls that read and write data, and those of replication. */
export function bindDataServices(
  services: Services,
  slots: NodeSlots,
  rings: RingKeeper,
  config: Config,
  world: World,
): void {
  const { clock } = world;
  const { engine, ownership, senders, settle, transactions, uncommitted, reclaimer } = slots;
  const { sessions } = slots.expiry;
  const executor = new Executor(
    engine,
    ownership,
    transactions,
    uncommitted,
    reclaimer,
    sessions,
    config,
    clock,
  );
  ownership.onReplied(senders.sendReplies);
  services.stream(kv.operate, (replies, caller) => {
    replies.send({ replies: [], nodeId: slots.self.id });
    return new OperateStream(executor, clock, replies, senders, caller);
  });
  bindKeyCalls(services, rings, world, new UnaryCalls(executor, senders.metrics, clock));
  new Lists(engine, ownership, config, settle).bind(services);
  new Databases(engine, ownership, settle).bind(services);
  bindFill(services, transactions, clock, config);
  new Holds(engine, ownership, transactions, clock, config.msn).bind(services);
  bindDump(services, engine, ownership, settle);
  slots.watches.bind(services);
  slots.bind(services);
}

/** Binds the calls by which the master and operators ask about the node's replicas, and take slots from it. */
export function bindReplicaServices(
  services: Services,
  slots: NodeSlots,
  rings: RingKeeper,
  config: Config,
): void {
  services.unary(cluster.inspect, (request) => {
    checkMeant(request.node, slots.self);
    return inspectionOf(slots, rings.ring, request);
  });
  // An operator is about to force another owner on these slots, so the node stops serving them.
  services.unary(cluster.giveUp, (request) => {
    checkMeant(request.node, slots.self);
    for (const [i, slot] of request.slots.entries()) slots.ownership.heard(slot, request.epochs[i]!);
    return {};
  });
  services.unary(admin.copies, (request) => {
    checkMeant(request.node, slots.self);
    checkSlots(request.slots, config.msn);
    return { copies: slots.states(request.slots) };
  });
}
