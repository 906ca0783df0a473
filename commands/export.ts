/** `kv export`: prints keys as JSON lines, which `kv import` reads. */

import { cappedTtlMs } from "./bulk/limits.ts";
import { Bar } from "./framework/bar.ts";
import { clientFlags, type Command, ExitCode } from "./framework/command.ts";
import { bytesOf, jsonLine } from "./framework/io.ts";
import { noKeyMessage } from "./lists.ts";
import type { Client } from "../core/client/api.ts";
import { KvError } from "../core/platform/errors.ts";
import { jsonField } from "../core/platform/text.ts";

export const exportCommand: Command = {
  summary: "print keys as JSON lines",
  usage: "export [PREFIX] > FILE",
  description:
    `Prints each key with this prefix as a line of JSON: {"key", "value", "ttlMs"}. Bytes that are not
UTF-8 go in "keyBase64" and "valueBase64"; "ttlMs" is the remaining TTL, if there is one. kv import
reads the output. It is not a snapshot: a key that exists throughout is printed exactly once.
Only Redis' database 0 is exported; kv backup saves all databases, and the function libraries.
An export that fails after its first line prints a count and exits with 5.`,
  examples: ["kv export > all.jsonl", "kv export user: > users.jsonl"],
  arity: [0, 1],
  flags: clientFlags,
  async run({ io, args: [word = ""], connect }) {
    const client = await connect();
    const prefix = bytesOf(word);
    const bar = new Bar(io, io.progress === undefined ? 0 : await client.count(prefix));
    let [keys, capped] = [0, 0];
    try {
      for await (const { key, value, ttlMs: storedMs } of client.list(prefix)) {
        const ttlMs = storedMs === undefined ? undefined : cappedTtlMs(storedMs);
        if (ttlMs !== storedMs) capped++;
        io.out(jsonLine({ ...jsonField("key", key), ...jsonField("value", value), ttlMs }));
        bar.show(++keys, keys);
      }
    } catch (cause) {
      if (keys === 0 || !(cause instanceof KvError)) throw cause;
      const message = `the export is incomplete: it stopped after ${keys} keys. ${cause.message}`;
      throw new KvError("outcome-unknown", message, {}, { cause });
    } finally {
      bar.end();
    }
    if (capped > 0) io.err(`${capped} keys had their TTL cut to the limit of 100 years`);
    if (keys === 0 && word !== "") {
      const hint = /\.\w+$/.test(word)
        ? ". The argument is a prefix; to write a file, run kv export > FILE"
        : "";
      io.err(noKeyMessage(word) + hint);
    }
    if (word === "" && await hasMore(client)) {
      io.err(
        "warning: the cluster also has other Redis databases or function libraries. Only kv backup saves those",
      );
    }
    return ExitCode.done;
  },
};

/** Whether any node that replies has rows which native calls do not see. */
async function hasMore(client: Client): Promise<boolean> {
  const status = await client.status().catch(() => undefined);
  const slots = status?.servers.flatMap(({ reply }) => reply?.slots ?? []) ?? [];
  return slots.some(({ otherKeys = 0, functionRows = 0 }) => otherKeys + functionRows > 0);
}
