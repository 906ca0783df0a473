/** `kv admin`: finds the action, and checks its arguments and flags. The actions are in `admin/`. */

import { acceptRing } from "./admin/accept_ring.ts";
import { bringBack } from "./admin/bring_back.ts";
import { canStop } from "./admin/can_stop.ts";
import { drain, keepOnly } from "./admin/drain.ts";
import { switchPrimary } from "./admin/primary.ts";
import { rebalance } from "./admin/rebalance.ts";
import { recover } from "./admin/recover.ts";
import { forceOwner, salvage } from "./admin/rescue.ts";
import { requireTls } from "./admin/require_tls.ts";
import { rotateSecret } from "./admin/rotate_secret.ts";
import { unseal } from "./admin/unseal.ts";
import {
  clientFlags,
  type Command,
  type Flag,
  flag,
  outputFlag,
  refuseTyped,
  UsageError,
} from "./framework/command.ts";
import { known } from "../core/platform/assert.ts";

interface Action {
  /** The names of the arguments that follow the action's name. Optional ones are in brackets. */
  readonly words: readonly string[];
  /** The flags of {@link actionFlags} that the action accepts. */
  readonly flags: readonly string[];
  readonly run: Command["run"];
}

const ACTIONS: ReadonlyMap<string, Action> = new Map<string, Action>([
  ["drain", { words: ["NODE"], flags: ["no-wait", "undo"], run: drain }],
  ["keep-only", { words: ["NODE"], flags: ["yes"], run: keepOnly }],
  ["switch-primary", { words: ["[NODE]"], flags: ["no-wait"], run: switchPrimary }],
  ["can-stop", { words: ["NODE"], flags: [], run: canStop }],
  ["rebalance", { words: [], flags: ["yes", "undo", "no-wait"], run: rebalance }],
  ["rotate-secret", { words: [], flags: [], run: rotateSecret }],
  ["require-tls", { words: [], flags: [], run: requireTls }],
  ["unseal", { words: [], flags: [], run: unseal }],
  ["force-owner", {
    words: ["SLOTS|label:LABEL", "NODE"],
    flags: ["accept-data-loss", "owner-is-dead", "accept-empty", "yes", "by"],
    run: forceOwner,
  }],
  ["salvage", { words: ["SLOTS"], flags: ["yes", "by"], run: salvage }],
  ["bring-back", { words: ["ASIDE"], flags: ["absent", "yes"], run: bringBack }],
  ["accept-ring", { words: ["[NODE]"], flags: ["yes"], run: acceptRing }],
  ["recover", { words: ["[NODE]"], flags: ["accept-data-loss", "alone", "dir", "yes", "by"], run: recover }],
]);

const actionFlags: readonly Flag[] = [
  flag("no-wait", "drain, switch-primary, rebalance: do not wait until it is done"),
  flag(
    "undo",
    "drain: cancel it, or let the node join again; rebalance: return each slot to the nearest label",
  ),
  flag(
    "accept-data-loss",
    "force-owner, recover: accept that acknowledged writes may be lost; required",
  ),
  flag(
    "owner-is-dead",
    "force-owner: assert that the owner's process has exited, so that kv does not ask it",
  ),
  flag("accept-empty", "force-owner: if the node has no data of a slot, the slot starts empty"),
  flag("alone", "recover: the survivor becomes a standalone server"),
  flag("dir DIR", "recover: the --dir of a stopped kv server, which becomes a standalone server"),
  flag("absent", "bring-back: also write keys that do not exist now"),
  flag("yes", "keep-only, rebalance, force-owner, salvage, bring-back, accept-ring, recover: do not ask"),
  flag(
    "by WHO",
    "force-owner, salvage, recover: your name, which kv records (default: the name of your home directory)",
  ),
];

export const adminCommand: Command = {
  summary: "remove a server, balance the load, or repair a cluster",
  usage: "admin ACTION [WORDS] [flags]",
  description:
    `Changes and repairs a cluster. NODE is the ADDRESS of a machine, data node or standby in kv status.
A machine also goes by its Redis address, or by its host alone.

Routine:
  drain NODE     removes the node, alive or dead: other nodes take over its data. Clients continue.
                 A kv data or kv standby then exits, also at each later start. A kv server gives up
                 its vote too, and stays idle. --undo cancels a drain, or lets a kv data or kv standby
                 that has left join at its next start
  keep-only NODE drains all machines of kv server --peers but NODE. Then restart it without --peers
  switch-primary [NODE]
                 makes NODE, or any server that is in sync, the primary: the owner of slot 0, to
                 which Sentinel clients are sent. Clients continue
  can-stop NODE  reports whether you may stop this machine, node or master now, or what would stop
                 without it. NODE may also be a host or a zone, with all its servers. The exit code
                 is 0 for yes and 1 for no
  rebalance      gives every data node the same number of slots, also when nodes join or leave later.
                 kv plan rebalance shows what will move; --undo reverts it
  rotate-secret  gives the servers of the cluster a new secret. Run it after you have revoked
                 a leaked password of a cluster without TLS. Clients continue
  require-tls    ends the transition to TLS for good, once all servers have --tls-transition: closes
                 their plain connections, and renews their secrets. Redis clients continue
  unseal         calls off the move of kv export --final, so that the cluster takes writes again

After data loss or corruption; kv status says which command helps:
  force-owner SLOTS NODE
                 if no server has a complete replica of the slots: makes NODE their owner.
                 Acknowledged writes that it lacks are lost. SLOTS is 7, or 0..34, or 0..34,130, or
                 label:68 for all unavailable slots of the data node with this label.
                 The former owner must confirm that it has stopped, unless you add --owner-is-dead
  salvage SLOTS  if the only replica of a slot is corrupt: keeps everything that can still be read,
                 and prints the lost keys that kv knows of, and the damaged collections
  bring-back ASIDE
                 ASIDE is the directory aside/ in a node's data directory, or a file in it. It holds
                 quarantined writes that the cluster may have lost. Writes them again, with their
                 types, databases and TTLs, where no client has changed the key since
  accept-ring [NODE]
                 if ZooKeeper has lost data or was restored from an old backup: restores the newest
                 state that the nodes know, or the state of NODE. Start all nodes first.
                 kv admin accept-ring zookeeper keeps the state that ZooKeeper has. If an empty node
                 has founded a new cluster since, NODE is an old node, whose cluster replaces that
  recover NODE   if most machines of kv server --peers have lost their data for good: goes on with
                 the data of NODE and of the others that answer. Writes that they lack are lost.
                 With --dir DIR instead of NODE, it opens one machine's stopped directory, or a
                 snapshot of its volume, for a standalone server

All but drain, switch-primary, can-stop, rotate-secret, require-tls and unseal show what they will
do, and ask first.
Exit codes: 1 you did not confirm; 3 nothing was done; 4 started but unfinished (no progress for 30 s,
or some keys of bring-back failed); 5 no reply, so the outcome is unknown; 6 refused, with the reason.`,
  examples: [
    "kv admin drain 127.0.0.1:9701",
    "kv admin can-stop 127.0.0.1:9701",
    "kv admin switch-primary 10.0.0.2:9666",
    "kv admin rebalance --yes",
    "kv admin force-owner label:68 127.0.0.1:9801 --accept-data-loss --owner-is-dead --by alice",
    "kv admin salvage 7,12 --yes",
    "kv admin bring-back data/server1/aside",
    "kv admin accept-ring --addr :9666,:9667",
    "kv admin recover 10.0.0.1:9666 --accept-data-loss",
  ],
  arity: [1, 3],
  flags: [...clientFlags, outputFlag, ...actionFlags],
  choices: [...ACTIONS.keys()],
  flagsByChoice: Object.fromEntries([...ACTIONS].map(([name, { flags }]) => [name, flags])),
  async run(context) {
    const [name, ...words] = context.args;
    const action = known(ACTIONS.get(name!), "the action");
    const required = action.words.filter((word) => !word.startsWith("[")).length;
    if (words.length < required || words.length > action.words.length) {
      throw new UsageError(`usage: kv admin ${[name, ...action.words].join(" ")}`);
    }
    const others = actionFlags.map((flag) => flag.name).filter((flag) => !action.flags.includes(flag));
    refuseTyped(context.typed, others, (flag) => `${flag} is not for kv admin ${name}`);
    return await action.run({ ...context, args: words });
  },
};
