/** `kv plan`: the data that would move if the cluster changed. */

import {
  clientFlags,
  type Command,
  type Context,
  ExitCode,
  flag,
  outputFlag,
  printResult,
  refuseTyped,
  UsageError,
} from "./framework/command.ts";
import { hasRanges } from "../core/platform/limits.ts";
import { type ClusterView, memberNamed, nameOf, viewOf } from "../core/health/cluster_view.ts";
import { type Moves, movesFor, movesText, rebalancedRing, ringWithNewcomer } from "./status/moves.ts";
import { KvError } from "../core/platform/errors.ts";
import { withDrainBegun } from "../core/ring/departures.ts";
import { minInSyncSettingOf } from "../core/ring/node_count.ts";
import type { Ring } from "../core/ring/ring.ts";

export const planCommand: Command = {
  summary: "show which data would move if a server joined or left",
  usage: "plan join | plan drain NODE | plan rebalance [--undo] [flags]",
  description: `Shows which slots would move between which servers, their size, and the estimated duration. It
changes nothing. A server that does not answer gets nothing, since the cluster will give it up.
  join         one more data node joins
  drain NODE   this data node or standby leaves, as by kv admin drain
  rebalance    all data nodes get even shares, as by kv admin rebalance; --undo reverts that
With --output json: {"what", "moves": [{"from", "to", "handedOver", "copied", "keys", "bytes"}],
"sizeUnknown", "seconds", "down"}.`,
  examples: ["kv plan join", "kv plan drain 127.0.0.1:9701 --output json", "kv plan rebalance --undo"],
  arity: [1, 2],
  flags: [
    ...clientFlags,
    outputFlag,
    flag("undo", "rebalance: return each slot to the nearest label"),
  ],
  choices: ["join", "drain", "rebalance"],
  async run(context) {
    checkArguments(context);
    const view = await viewOf(await context.connect());
    const { what, after } = changedRing(view, context);
    const moves = movesFor(after, view);
    printResult(context, movesJson(after, what, moves), movesText(after, what, moves));
    return ExitCode.done;
  },
};

function movesJson(after: Ring, what: string, { moves, sizeUnknown, seconds, down }: Moves): unknown {
  const named = moves.map((move) => ({
    ...move,
    from: nameOf(after, move.from),
    to: nameOf(after, move.to),
  }));
  return { what, moves: named, sizeUnknown, seconds, down: down.map((ref) => nameOf(after, ref)) };
}

function checkArguments({ args: [change, node], typed }: Context): void {
  if (change !== "rebalance") refuseTyped(typed, ["undo"], (flag) => `${flag} is only for kv plan rebalance`);
  if (change === "drain" && node === undefined) {
    throw new UsageError("the node is missing. Usage: kv plan drain NODE");
  }
  if (change !== "drain" && node !== undefined) {
    throw new UsageError(`kv plan ${change} takes no further argument`);
  }
}

/** Returns the ring as it would be after the planned change, and a description of that change. */
function changedRing(
  view: ClusterView,
  { args: [change, node], flags }: Context,
): { what: string; after: Ring } {
  const { ring } = view;
  if (change === "rebalance") return rebalancedRing(ring, flags.boolean("undo"));
  if (change === "join") {
    const joined = ringWithNewcomer(ring);
    if (joined !== undefined) return { what: "with one more data node", after: joined.ring };
    const what = ring.slots.length === 1
      ? "a single-slot cluster has one data node, so a further node becomes a standby, and no key moves"
      : hasRanges(ring.settings)
      ? `each of the ${ring.settings.msn} shards has a data node, so a further node becomes a standby, and no owner changes`
      : `the cluster has ${ring.settings.msn} data nodes, which is the most that it can have`;
    throw new KvError("refused", what);
  }
  const { ref, address } = memberNamed(ring, node!);
  const settings = view.servers.map(({ reply }) => minInSyncSettingOf(reply));
  const after = withDrainBegun(ring, ref, (other) => !view.isAlive(other), settings);
  if (typeof after === "string") throw new KvError("refused", `${address} cannot leave: ${after}`);
  return { what: `without ${address}`, after };
}
