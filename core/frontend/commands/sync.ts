/** SYNC and REPLCONF, as far as `redis-cli --rdb` needs them: a snapshot, and no commands after it. */

import { encodeError, errorText, quotable } from "../errors.ts";
import { NO_BYTES } from "../output.ts";
import { type ClientSession, Encoded, type ProcessFacts, type SessionCommand } from "../session.ts";
import type { Args } from "../../keyspace/protocol/args.ts";
import { syntaxError } from "../../keyspace/protocol/errors.ts";
import { CommandError, OK, type Reply } from "../../keyspace/protocol/reply.ts";
import { bytesFromBinary, readBinary } from "../../platform/bytes.ts";
import type { DiskFile } from "../../platform/ports.ts";

export const NO_REPLICAS = "a Redis cannot be a replica of kv: use kv export redis://HOST --follow";

const CHUNK_BYTES = 256 << 10;
/** The interval at which the client gets a newline while its snapshot is being written. */
const KEEPALIVE_MS = 500;
/** A client that reads nothing for this long is closed, as with Redis' repl-timeout. */
const STALL_MS = 60_000;
const POLL_MS = 1;

class Syncs {
  /**
   * The connections of real Redis replicas, which SYNC refuses. They would drop their keys for the snapshot, and then
   * ask for the next one, for ever.
   */
  readonly replicas = new WeakSet<ClientSession>();
  readonly withoutKeys = new WeakSet<ClientSession>();
  /**
   * Resolves when the latest transfer of an RDB file for SYNC has ended. Transfers run one at a time, since each needs
   * room for all data.
   */
  last: Promise<void> = Promise.resolve();
}

function configure(session: ClientSession, args: Args): Reply | Encoded {
  if (args.length % 2 === 0) throw syntaxError();
  const { replicas, withoutKeys } = session.server.shared(Syncs);
  for (let i = 1; i < args.length; i += 2) {
    const option = args[i]!.toLowerCase();
    const value = args[i + 1]!;
    if (option === "ack" || option === "getack") return new Encoded(NO_BYTES);
    if (option === "listening-port") replicas.add(session);
    else if (option === "rdb-filter-only") {
      if (!/^(functions)?$/i.test(value)) {
        throw new CommandError(`ERR Unsupported rdb-filter-only option: ${quotable(value)}`);
      }
      withoutKeys.add(session);
    } else if (!["capa", "rdb-only", "ip-address", "version"].includes(option)) {
      throw new CommandError(`ERR Unrecognized REPLCONF option: ${quotable(args[i]!)}`);
    }
  }
  return OK;
}

function sync(session: ClientSession): Encoded {
  const { server, link, world: { clock } } = session;
  const { snapshot } = server.process;
  const syncs = server.shared(Syncs);
  if (snapshot === undefined || syncs.replicas.has(session)) throw new CommandError(`ERR ${NO_REPLICAS}`);
  const { rights } = session.account;
  if (!rights.readsAllKeys && !rights.seesWholeServer("sync")) {
    throw new CommandError(
      "NOPERM a snapshot needs the right to read all keys, or the rule +sync without key patterns",
    );
  }
  session.takesSnapshot = true;
  const waiting = new AbortController();
  const stopKeepalive = clock.every(
    KEEPALIVE_MS,
    () => link.isEnded ? waiting.abort() : send(session, bytesFromBinary("\n")),
  );
  const file = syncs.last.then(() => take(session, snapshot, waiting.signal)).finally(stopKeepalive);
  link.hold(syncs.last = transfer(session, file));
  return new Encoded(NO_BYTES);
}

function take(
  session: ClientSession,
  snapshot: Required<ProcessFacts>["snapshot"],
  signal: AbortSignal,
): Promise<DiskFile> {
  const hasKeys = !session.server.shared(Syncs).withoutKeys.has(session);
  // `redis-cli --cluster backup` takes a file from each master.
  const hasKey = (key: Uint8Array) =>
    hasKeys && (session.shard === undefined || session.isShown(readBinary(key)));
  return snapshot({ client: session.account.client, hasKey, signal });
}

/** Sends the snapshot once it is written, and then closes the connection. It never rejects. */
async function transfer(session: ClientSession, written: Promise<DiskFile>): Promise<void> {
  const { link, world: { clock, log } } = session;
  let file: DiskFile | undefined;
  try {
    file = await written;
    const size = file.sizeBytes();
    send(session, bytesFromBinary(`$${size}\r\n`));
    for (let at = 0; at < size && !link.isEnded; await clock.sleep(POLL_MS)) {
      if (link.unreadBytes === 0) {
        const chunk = new Uint8Array(CHUNK_BYTES);
        const count = file.read(chunk, at);
        send(session, chunk.subarray(0, count));
        at += count;
      } else if (clock.monotonicMs() - session.activeMs > STALL_MS) link.kill();
    }
  } catch (error) {
    if (link.isEnded) return;
    const text = errorText(error, log);
    // Once the file has begun, the client would take an error for data.
    if (file === undefined) link.send(encodeError(text));
  } finally {
    file?.close();
    link.quit();
  }
}

function send(session: ClientSession, bytes: Uint8Array): void {
  session.activeMs = session.world.clock.monotonicMs();
  session.link.send(bytes);
}

const row = { flags: ["admin", "noscript", "no_multi"], group: "server" } as const;

export const SYNC_COMMANDS: readonly SessionCommand[] = [
  { ...row, name: "sync", arity: 1, run: sync },
  { ...row, name: "replconf", arity: -1, run: configure },
];
