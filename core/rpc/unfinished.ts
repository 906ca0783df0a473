/** Messages of which only a part has come. Without a bound, a user who never sends the rest could fill the memory. */

import type { EventEmitter } from "node:events";
import type { ServerHttp2Stream } from "node:http2";
import { MESSAGE_BYTES_MAX } from "./messages.ts";

/** For all who call a process together. */
export const UNFINISHED_BYTES_MAX = 128 << 20;
/** Each part takes about so much besides its bytes. */
const PART_BYTES = 256;
/** Before each message of gRPC: whether it is compressed, and four bytes for its length. */
const HEAD_BYTES = 5;

/** A socket, or a stream of HTTP/2. */
type Sender = Pick<EventEmitter, "once"> & { destroy(): void; readonly destroyed: boolean };

/** The bytes by sender. Who has been waited for longest stands first. */
const held = new Map<Sender, number>();
let heldBytes = 0;

/** Returns a function to be told how much of a message has come. If all senders hold too much, the slowest are cut off. */
export function limitUnfinished(sender: Sender): (bytes: number, parts: number) => void {
  sender.once("close", () => note(sender, 0));
  return (bytes, parts) => {
    note(sender, sender.destroyed ? 0 : bytes + parts * PART_BYTES);
    while (heldBytes > UNFINISHED_BYTES_MAX) {
      const [slowest] = held.keys();
      note(slowest!, 0);
      slowest!.destroy();
    }
  };
}

function note(sender: Sender, bytes: number): void {
  const beforeBytes = held.get(sender) ?? 0;
  heldBytes += bytes - beforeBytes;
  // With less than before, it has finished a message.
  if (bytes < beforeBytes) held.delete(sender);
  if (bytes > 0) held.set(sender, bytes);
}

/** The same for a stream of gRPC, whose library does not tell what it holds. */
export function limitUnfinishedGrpc(stream: ServerHttp2Stream): void {
  const holds = limitUnfinished(stream);
  let [bytes, parts, length, isCompressed] = [0, 0, 0, false];
  /** The library keeps the whole request of a call until the client says that no more comes. */
  let keptBytes = 0;
  stream.once("end", () => holds(0, 0));
  // `on` would make the stream flow, which is for the library to decide.
  stream.prependListener("data", (chunk: Uint8Array) => {
    parts++;
    for (let at = 0; at < chunk.length;) {
      if (bytes === 0) isCompressed = chunk[at] !== 0;
      else if (bytes < HEAD_BYTES) length = 256 * length + chunk[at]!;
      const step = bytes < HEAD_BYTES ? 1 : Math.min(chunk.length - at, HEAD_BYTES + length - bytes);
      at += step;
      bytes += step;
      if (bytes < HEAD_BYTES + length) continue;
      // Deflate makes up to a thousand bytes of one.
      keptBytes = stream.headersSent ? 0 : Math.min(MESSAGE_BYTES_MAX, isCompressed ? 1000 * length : length);
      [bytes, parts, length] = [0, 0, 0];
    }
    holds(keptBytes + bytes, parts);
  });
}
