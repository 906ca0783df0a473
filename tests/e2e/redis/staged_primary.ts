/** A stand-in for a Redis with modules, which the tests cannot install. It gives each replica a snapshot, and some commands. */

import net from "node:net";
import { parseResp } from "../../differential/resp.ts";
import { freePort } from "../harness/ports.ts";

function encode(words: readonly string[]): string {
  return `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join("")}`;
}

/** It listens on loopback. The words of the commands are binary strings. */
export function stagedPrimary(
  snapshot: Uint8Array,
  commands: readonly (readonly string[])[],
): Disposable & { readonly port: number } {
  const sockets: net.Socket[] = [];
  const server = net.createServer((socket) => {
    let input = "";
    let isStreaming = false;
    sockets.push(socket.on("error", () => {}));
    socket.on("data", (data) => {
      input += data.toString("latin1");
      for (let next = parseResp(input); next !== undefined && !isStreaming; next = parseResp(input)) {
        const name = next[0].items?.[0]?.text?.toUpperCase();
        input = input.slice(next[1]);
        isStreaming = name === "PSYNC";
        if (isStreaming) {
          socket.write(`+FULLRESYNC ${"a".repeat(40)} 0\r\n$${snapshot.length}\r\n`);
          socket.write(snapshot);
          socket.write([["SELECT", "0"], ...commands].map(encode).join(""), "latin1");
        } else {
          socket.write(
            name === "PING" ? "+PONG\r\n" : name === "REPLCONF" ? "+OK\r\n" : "-NOPERM no\r\n",
          );
        }
      }
    });
  });
  const port = freePort();
  server.listen(port, "127.0.0.1");
  return {
    port,
    [Symbol.dispose]() {
      for (const socket of sockets) socket.destroy();
      server.close();
    },
  };
}
