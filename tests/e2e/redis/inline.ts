/** Talks to a Redis port without a client library. */

import net from "node:net";
import { text } from "node:stream/consumers";
import tls from "node:tls";
import { splitAddress } from "../../../core/platform/address.ts";

/** Sends inline commands on a new connection, with TLS if there is a CA. Returns the lines of the replies, joined by spaces. */
export async function redisReplies(
  to: string | { address: string; ca: string },
  ...commands: string[]
): Promise<string> {
  const socket = typeof to === "string"
    ? net.connect(splitAddress(to))
    : tls.connect({ ...splitAddress(to.address), ca: to.ca });
  socket.write([...commands, "QUIT", ""].join("\r\n"));
  return (await text(socket)).replace(/\+OK\r\n$/, "").trimEnd().replaceAll("\r\n", " ");
}
