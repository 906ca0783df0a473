/** `kv dump`: all keys, server by server. The shell and `kv bench` print the same text. */

import { clientFlags, type Command, ExitCode, outputFlag } from "./framework/command.ts";
import { jsonLine, oneLine } from "./framework/io.ts";
import { printInSteps } from "./framework/long_output.ts";
import { connectToDatabase, databaseFlag } from "./keyspace/stored.ts";
import type { Client, Listed } from "../core/client/api.ts";
import { jsonField } from "../core/platform/text.ts";
import { fileIndex, fnv1a32, slotOfBytes } from "../core/ring/keys.ts";
import { ownersOf, type RingNode, sameRef } from "../core/ring/ring.ts";

export const dumpCommand: Command = {
  summary: "print all keys",
  usage: "dump [flags]",
  description:
    `Prints every key with its value and its slot (shown as "label"). It reads everything into memory, so
use it on small clusters. Data nodes are ordered by label, and their keys by data file. If some slots
are unavailable, it prints the others and then the error. With --output json it prints one document
for each data node.`,
  examples: ["kv dump", "kv dump --output json"],
  flags: [...clientFlags, outputFlag, databaseFlag],
  async run(context) {
    const { io, flags } = context;
    const json = flags.required("output") === "json";
    await dump(
      await connectToDatabase(context),
      (text) => printInSteps(io, text),
      json ? nodeJson : nodeText,
    );
    return ExitCode.done;
  },
};

interface NodeDump {
  readonly node: RingNode;
  readonly entries: readonly (Listed & { readonly slot: number })[];
}

/**
 * Formats one node's keys as a heading, a line for each key, and an empty line. Scripts parse this format, so it must
 * not change.
 */
export function nodeText({ node, entries }: NodeDump): string {
  const lines = entries.map(({ key, value, slot }) =>
    `    key: ${oneLine(key)} value: ${oneLine(value)} label: ${slot}\n`
  );
  return `-------Data server ${node.address} with label ${node.label}-------\n${lines.join("")}\n`;
}

function nodeJson({ node, entries }: NodeDump): string {
  const shown = entries.map(({ key, value, version, slot }) => ({
    ...jsonField("key", key),
    ...jsonField("value", value),
    version,
    slot,
  }));
  return jsonLine({ address: node.address, label: node.label, entries: shown });
}

/** Prints all keys, node by node. If some slots cannot be read, it throws after it has printed all others. */
export async function dump(
  client: Client,
  print: (text: string) => void | Promise<void>,
  textOf = nodeText,
  prefix = "",
): Promise<void> {
  const entries: Listed[] = [];
  let failure: { readonly error: unknown } | undefined;
  try {
    for await (const entry of client.list(prefix, { partial: true })) entries.push(entry);
  } catch (error) {
    failure = { error };
  }
  const ring = await client.ring();
  const { levels } = ring.settings;
  const placed = entries.map((entry) => {
    const hash = fnv1a32(entry.key);
    return { ...entry, slot: slotOfBytes(ring.settings, entry.key), file: fileIndex(hash, levels) };
  });
  // The sort is stable, so the keys of one file stay in byte order.
  placed.sort((a, b) => a.file - b.file);
  for (const node of ownersOf(ring).sort((a, b) => a.label - b.label)) {
    const isOwned = ({ slot }: { readonly slot: number }) => sameRef(ring.slots[slot]?.owner, node.ref);
    await print(textOf({ node, entries: placed.filter(isOwned) }));
  }
  if (failure !== undefined) throw failure.error;
}
