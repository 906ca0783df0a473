/** Frames of HTTP/2 (RFC 9113) and of gRPC: valid ones, and random sequences of plausible ones. */

import { gzipSync } from "node:zlib";
import { kv, routing } from "../../../core/rpc/messages.ts";
import type { SeededRandom } from "../../sim/world/random.ts";
import { bytesOf, type Part, repeated, sized, uint } from "./bytes.ts";

export const FRAME = {
  data: 0,
  headers: 1,
  priority: 2,
  reset: 3,
  settings: 4,
  pushPromise: 5,
  ping: 6,
  goaway: 7,
  windowUpdate: 8,
  continuation: 9,
  altSvc: 10,
  origin: 12,
  priorityUpdate: 16,
} as const;
export const END_STREAM = 1;
export const END_HEADERS = 4;
const ACK = 1;

export type Headers = Record<string, string>;

export function frame(type: number, flags: number, streamId: number, ...payload: Part[]): Buffer {
  const body = bytesOf(...payload);
  return bytesOf(uint(3, body.length), type, flags, uint(4, streamId), body);
}

/** What a client sends first. */
export const PREFACE = bytesOf("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", frame(FRAME.settings, 0, 0));

/** Encodes headers as literals of HPACK (RFC 7541, 6.2.2), which need no table. */
export function headerBlock(headers: Iterable<readonly [string, string]>): Buffer {
  return bytesOf(...[...headers].flatMap(([name, value]) => [0, literal(name), literal(value)]));
}

function literal(text: string): Buffer {
  if (text.length < 127) return sized(1, text);
  const length = [127];
  let rest = text.length - 127;
  for (; rest >= 128; rest >>= 7) length.push(rest & 127 | 128);
  return bytesOf(...length, rest, text);
}

export function grpcHeaders(path: string): Headers {
  const target = { ":method": "POST", ":scheme": "http", ":path": path, ":authority": "node.kv" };
  return { ...target, "content-type": "application/grpc", te: "trailers" };
}

/** A whole gRPC call with an empty request. */
export function grpcCall(streamId: number, path: string, more: Headers = {}): Buffer {
  return bytesOf(
    frame(
      FRAME.headers,
      END_HEADERS,
      streamId,
      headerBlock(Object.entries({ ...grpcHeaders(path), ...more })),
    ),
    frame(FRAME.data, END_STREAM, streamId, 0, sized(4)),
  );
}

export const HEALTH_CHECK = "/grpc.health.v1.Health/Check";

/** The headers of a call, without its request. */
export function openCall(streamId: number, path: string, flags = END_HEADERS, ...more: Part[]): Buffer {
  return frame(FRAME.headers, flags, streamId, headerBlock(Object.entries(grpcHeaders(path))), ...more);
}

/** The start of a connection whose first call puts a header of 4 KB into the table of HPACK. */
export const INFLATING_START = bytesOf(
  PREFACE,
  openCall(1, HEALTH_CHECK, END_HEADERS, 0x40, literal("a"), literal("x".repeat(4000))),
);

/** A call that has the header of {@link INFLATING_START} this many times, at one byte each. */
export function inflatedCall(streamId: number, count: number): Buffer {
  return openCall(streamId, HEALTH_CHECK, END_HEADERS, repeated(bytesOf(0xbe), count));
}

/** A call whose trailers have the header of {@link INFLATING_START} this many times. */
export function callWithTrailers(streamId: number, count: number): Buffer {
  const trailers = frame(FRAME.headers, END_HEADERS | END_STREAM, streamId, repeated(bytesOf(0xbe), count));
  return bytesOf(openCall(streamId, HEALTH_CHECK), trailers);
}

/** Methods of each kind, some of which need no login, and paths that name none. */
export const PATHS = [
  HEALTH_CHECK,
  "/grpc.health.v1.Health/Watch",
  routing.ping.path,
  routing.getRing.path,
  routing.watchRing.path,
  kv.get.path,
  kv.watch.path,
  kv.operate.path,
  "/kv.v1.Redis/Run",
  "/kv.v1.Cluster/Line",
  "/kv.v1.KV/None",
  "/",
  "*",
  "/\xff%",
];

/** Values that grpc-js or kv interprets, for each header. */
const ODD_HEADERS: Readonly<Record<string, readonly string[]>> = {
  ":method": ["GET", "HEAD", "CONNECT", "OPTIONS", ""],
  ":authority": ["", "[", "a b", "xn--a"],
  ":status": ["200", "421"],
  "content-type": ["text/plain", "application/grpc+json", ""],
  "content-length": ["0", "5", "-1", "99999999999999999999"],
  "grpc-timeout": ["1n", "1m", "5m", "0S", "99999999H", "x", "", "-1S"],
  "grpc-encoding": ["gzip", "deflate", "snappy", "__proto__", "\xff"],
  "grpc-accept-encoding": ["gzip", "\xff,,"],
  "authorization": ["Bearer x", "Bearer ", "Basic \xff", `Bearer ${"x".repeat(5000)}`],
  "a-bin": ["!", "AAAA,,=", ""],
  "expect": ["100-continue"],
  "host": ["x", ""],
  "cookie": ["a=b"],
  "set-cookie": ["a=b"],
  "__proto__": ["x"],
  "constructor": ["x"],
  "a!b": ["\xff"],
};
const NUMBERS = [0, 0, 1, 2, 7, 8, 11, 100, 16_384, 65_535, 2 ** 24, 2 ** 31 - 1, 2 ** 31, 2 ** 32 - 1];

/** The end of a connection that sends the frames. */
type Side = "client" | "server";

const REPLY_HEADERS: readonly Headers[] = [
  { ":status": "200", "content-type": "application/grpc" },
  { ":status": "200", "grpc-status": "14", "grpc-message": "%\xff", "grpc-status-details-bin": "AAAA" },
  { "grpc-status": "0" },
];

function randomHeaders(random: SeededRandom, side: Side): Buffer {
  const usual = side === "client" ? grpcHeaders(random.pick(PATHS)) : random.pick(REPLY_HEADERS);
  const headers = new Map(Object.entries(usual));
  const repeats: [string, string][] = [];
  for (let left = random.pick([0, 0, 1, 1, 3]); left > 0; left--) {
    const [name, values] = random.pick(Object.entries(ODD_HEADERS));
    if (random.chance(0.2)) repeats.push([name, random.pick(values)]);
    headers.set(name, random.pick(values));
  }
  if (random.chance(0.1)) headers.delete(random.pick([...headers.keys()]));
  return headerBlock([...headers, ...repeats]);
}

function randomMessage(random: SeededRandom): Buffer {
  return random.pick([
    () => bytesOf(0, sized(4)),
    () => bytesOf(0, sized(4)),
    () => bytesOf(random.below(3), sized(4, random.bytes(random.below(40)))),
    () => bytesOf(1, sized(4, gzipSync(Buffer.alloc(random.pick([0, 10, 1 << 20]))))),
    () => bytesOf(0, uint(4, random.pick(NUMBERS))),
    () => repeated(bytesOf(0, sized(4)), random.below(100)),
  ])();
}

/** The input of a connection: calls, mixed with frames that reset, end, starve or confuse them. */
export function randomHttp2(random: SeededRandom, side: Side = "client"): Buffer {
  let newestId = -1;
  // A server answers the few streams that its client has opened.
  const newId = () => side === "client" ? newestId += 2 : newestId = random.pick([1, 1, 3]);
  const someId = () =>
    random.chance(0.03) ? random.below(9) : Math.max(1, newestId - 2 * random.pick([0, 0, 1, 2]));
  const number = () => uint(4, random.pick(NUMBERS));
  const mayEnd = () => random.pick([0, END_STREAM]);
  const open = () =>
    frame(FRAME.headers, END_HEADERS | random.pick([0, 0, END_STREAM]), newId(), randomHeaders(random, side));
  const data = () => frame(FRAME.data, mayEnd(), someId(), randomMessage(random));
  const reset = () => frame(FRAME.reset, 0, someId(), number());
  const usual = [
    open,
    data,
    reset,
    () => bytesOf(open(), data()),
    () => grpcCall(newId(), random.pick(PATHS)),
    () => frame(FRAME.settings, ACK, 0),
  ];
  const rare = [
    () =>
      bytesOf(
        ...Array.from(
          { length: random.pick([20, 150]) },
          () => bytesOf(open(), random.pick([data, reset])()),
        ),
      ),
    () => frame(FRAME.headers, END_HEADERS | mayEnd(), someId(), headerBlock([["a", "b"]])),
    () => frame(FRAME.headers, 0, newId(), randomHeaders(random, side)),
    () => frame(FRAME.continuation, random.pick([0, END_HEADERS]), someId(), headerBlock([["a", "b"]])),
    () => frame(FRAME.settings, 0, 0, uint(2, random.below(10)), number()),
    () => frame(FRAME.settings, 0, 0, uint(2, 4), uint(4, random.below(3))),
    () => frame(FRAME.ping, random.pick([0, ACK]), 0, random.bytes(8)),
    () =>
      frame(FRAME.goaway, 0, 0, uint(4, random.pick([0, someId()])), number(), random.bytes(random.below(3))),
    () => frame(FRAME.windowUpdate, 0, random.pick([0, someId()]), number()),
    () => frame(FRAME.priority, 0, someId(), uint(4, someId()), 1),
    () => frame(FRAME.pushPromise, END_HEADERS, someId(), uint(4, 2), randomHeaders(random, side)),
    () =>
      frame(random.pick([FRAME.altSvc, FRAME.origin]), 0, random.pick([0, someId()]), sized(2, "https://[")),
    () => frame(FRAME.priorityUpdate, 0, 0, uint(4, someId()), "u=1"),
    () => frame(random.below(20), random.below(256), someId(), random.bytes(random.below(20))),
  ];
  const frames = Array.from(
    { length: random.below(12) },
    () => random.pick(random.chance(0.7) ? usual : rare)(),
  );
  return bytesOf(side === "client" ? PREFACE : "", open(), ...frames);
}
