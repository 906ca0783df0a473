/** Clients that put keys at the gRPC port: kv's client, and unary calls of a stock gRPC client. */

import { Client, credentials, Metadata } from "@grpc/grpc-js";
import { portBeside } from "../../../core/platform/server_ports.ts";
import { connect } from "../../../core/client/connect.ts";
import { tokenOfPassword } from "../../../core/platform/password_hash.ts";
import { guarded } from "../../../core/rpc/credentials.ts";
import { asBuffer, encodeMessage, kv } from "../../../core/rpc/messages.ts";
import { KEYS, VALUE } from "../stores/store.ts";
import type { Connect, Sender, Shape, Target } from "./load.ts";

// grpc-js formats a stack for each failed call. That would overload the clients sooner than the server.
Error.stackTraceLimit = 0;

const value = Buffer.from(VALUE);
const keys = KEYS.map((key) => Buffer.from(key));

type Put = (key: Uint8Array, done: (isStored: boolean) => void) => void;

export const nativeClient: Connect = (target, shape, succeeded) => {
  const client = connect(addressOf(target), { password: target.password, timeoutMs: shape.timeoutMs });
  const put: Put = (key, done) => client.put(key, value).then(() => done(true), () => done(false));
  return senderOf(put, () => client.close(), shape, succeeded);
};

export const grpcClient: Connect = (target, shape, succeeded) => {
  const options = {
    "grpc.use_local_subchannel_pool": 1,
    "grpc.enable_http_proxy": 0,
    "grpc.enable_channelz": 0,
  };
  const client = new Client(addressOf(target), guarded(credentials.createInsecure()), options);
  const metadata = new Metadata();
  metadata.set("authorization", `Bearer ${tokenOfPassword(target.password)}`);
  const request = { value, ttlMs: 0, condition: undefined, writeId: undefined, atMostOnce: false };
  const encode = (key: Uint8Array) => asBuffer(encodeMessage(kv.put.encodeRequest, { ...request, key }));
  const put: Put = (key, done) => {
    const deadline = Date.now() + shape.timeoutMs;
    client.makeUnaryRequest(
      kv.put.path,
      encode,
      kv.put.decodeReply,
      key,
      metadata,
      { deadline },
      (error) => done(error === null),
    );
  };
  return senderOf(put, () => client.close(), shape, succeeded);
};

function addressOf({ host, port }: Target): string {
  return `${host}:${portBeside(port, "node")}`;
}

/** Makes a sender of a client that times out and reconnects by itself. */
function senderOf(put: Put, close: () => void, shape: Shape, succeeded: (count: number) => void): Sender {
  let { pipeline = 0 } = shape;
  let inFlight = 0;
  const done = (isStored: boolean) => {
    if (isStored) succeeded(1);
    if (--inFlight === 0) send(pipeline);
  };
  const send = (count: number) => {
    inFlight += count;
    for (let i = 0; i < count; i++) put(keys[Math.floor(Math.random() * keys.length)]!, done);
  };
  send(pipeline);
  return {
    send,
    hasFailed: () => false,
    close() {
      pipeline = 0;
      close();
    },
  };
}
