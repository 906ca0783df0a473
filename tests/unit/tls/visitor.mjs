/**
 * A TLS client for Node, because Deno presents no certificate that it cannot read itself. Each line of input describes one
 * visit. When the server has replied or closed, it prints whether the session was resumed.
 */

import { Buffer } from "node:buffer";
import { createPrivateKey } from "node:crypto";
import http2 from "node:http2";
import process from "node:process";
import { createInterface } from "node:readline";
import tls from "node:tls";

/** Changes the private number of a P-256 key. OpenSSL compares only the public half with the certificate. */
function spoiled(key) {
  const der = createPrivateKey(key).export({ type: "sec1", format: "der" });
  der[20] ^= 1;
  return `-----BEGIN EC PRIVATE KEY-----\n${der.toString("base64")}\n-----END EC PRIVATE KEY-----\n`;
}

function send(socket, { grpcPath, bytes = [] }) {
  if (grpcPath === undefined) {
    socket.once("data", () => socket.destroy()).write(Buffer.from(bytes));
    return;
  }
  const session = http2.connect("https://node.kv", { createConnection: () => socket }).on("error", () => {});
  const headers = { ":method": "POST", ":path": grpcPath, "content-type": "application/grpc" };
  const request = session.request(headers).on("error", () => {});
  request.resume().once("close", () => session.destroy()).end(Buffer.alloc(5));
}

let lastSession;
for await (const line of createInterface({ input: process.stdin })) {
  const { host, port, cert, key, lacksKey, resumes, request } = JSON.parse(line);
  const socket = tls.connect({
    host,
    port,
    cert,
    key: lacksKey ? spoiled(key) : key,
    session: resumes ? lastSession : undefined,
    // Otherwise OpenSSL would not present a certificate that is signed with SHA-1.
    ciphers: "DEFAULT:@SECLEVEL=0",
    ALPNProtocols: ["h2"],
    rejectUnauthorized: false,
  });
  let isResumed = false;
  lastSession = undefined;
  socket.on("session", (session) => lastSession = session);
  socket.once("secureConnect", () => {
    isResumed = socket.isSessionReused();
    send(socket, request);
  });
  await new Promise((ended) => socket.on("close", ended).on("error", ended));
  process.stdout.write(`${isResumed}\n`);
}
