/** `kv explain`: the slot, owner and replicas of a key. */

import {
  clientFlags,
  type Command,
  ExitCode,
  exitCodeOf,
  outputFlag,
  printResult,
} from "./framework/command.ts";
import { bytesOf, oneLine } from "./framework/io.ts";
import { databaseFlag, databaseOf, readKeys } from "./keyspace/stored.ts";
import { nameOf } from "../core/health/cluster_view.ts";
import { readBinary } from "../core/platform/bytes.ts";
import { jsonField } from "../core/platform/text.ts";
import { hashSlotOf } from "../core/ring/hash_slots.ts";
import { filePath, fnv1a32, slotOfBytes } from "../core/ring/keys.ts";
import { followersOf, placementOf } from "../core/ring/placement.ts";
import { membersOf, NO_LABEL, type Ring, sameRef } from "../core/ring/ring.ts";

export const explainCommand: Command = {
  summary: "show which servers store a key",
  usage: "explain KEY [flags]",
  description: `Shows the owner and the replicas of a key, and how kv routes to them:
  hash, slot     the slot is the hash modulo the number of slots; all keys of a slot stay together.
                 Among shards, the hash is the hash slot of Redis Cluster, and the slot is its shard
  owner, label   the data node that serves the key, and its position on the ring
  epoch          increases whenever the slot gets a new owner
  file           the file in the owner's data directory
  version        of the value
  copies         the replicas; one that is in sync has every acknowledged write
With --output json: {"key", "hash", "slot", "owner", "label", "epoch", "copies", "movesTo", "file",
"version", "ringVersion"}. The exit code is 3 if the owner does not answer.`,
  examples: ["kv explain a", "kv explain a --output json"],
  arity: [1, 1],
  isShortLived: true,
  flags: [...clientFlags, outputFlag, databaseFlag],
  async run(context) {
    const key = bytesOf(context.args[0]!);
    const db = databaseOf(context.flags) ?? 0;
    const client = await context.connect();
    const ring = await client.ring();
    // The ring may still change while the key is read: everything printed belongs to this one.
    const [read] = await Promise.allSettled([readKeys(client, db, [key])]);
    const wasRead = read.status === "fulfilled";
    if (!wasRead && exitCodeOf(read.reason) === ExitCode.usage) throw read.reason;
    const explanation = explain(ring, key, wasRead ? read.value[0]?.version : undefined);
    printResult(context, explanation, explanationText(key, explanation, wasRead));
    if (!wasRead) throw read.reason;
    return ExitCode.done;
  },
};

/** Returns the document of --output json: the placement of a key in the ring, and the version of its value. */
function explain(ring: Ring, key: Uint8Array, version: number | undefined) {
  const hash = fnv1a32(key);
  const slot = slotOfBytes(ring.settings, key);
  const { owner, epoch, isr } = ring.slots[slot]!;
  const node = membersOf(ring).find(({ ref }) => sameRef(ref, owner));
  const placement = placementOf(ring);
  const wanted = placement.wanted[slot];
  const holders = [...(owner === undefined ? [] : [owner]), ...followersOf(ring, slot, placement)];
  return {
    ...jsonField("key", key),
    hash: ring.settings.hash === "crc16" ? hashSlotOf(readBinary(key)) : hash,
    slot,
    owner: node?.address ?? null,
    label: node === undefined || node.label === NO_LABEL ? null : node.label,
    epoch,
    copies: holders.map((ref) => ({
      node: ref,
      name: nameOf(ring, ref),
      inSync: isr.some((member) => sameRef(member, ref)),
    })),
    movesTo: owner === undefined || wanted === undefined || sameRef(wanted.ref, owner)
      ? null
      : wanted.address,
    file: filePath(hash, ring.settings.levels),
    version: version ?? null,
    ringVersion: ring.version,
  };
}

function explanationText(key: Uint8Array, explanation: ReturnType<typeof explain>, wasRead: boolean): string {
  const { hash, slot, owner, label, epoch, copies, movesTo, file, version, ringVersion } = explanation;
  const lines = [
    `key ${oneLine(key)}`,
    `hash ${hash}`,
    `slot ${slot}`,
    `owner ${owner ?? "none"}`,
    `label ${label ?? "none"}`,
    `epoch ${epoch}`,
    `file ${file}`,
    `version ${version ?? (wasRead ? "not found" : "unknown")}`,
    `ring ${ringVersion}`,
    "copies:",
    ...copies.map(({ name, inSync }) => `  ${name}: ${inSync ? "in sync" : "not in sync"}`),
    ...(movesTo === null ? [] : [`moves to ${movesTo}`]),
  ];
  return lines.join("\n") + "\n";
}
