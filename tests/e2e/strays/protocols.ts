/** What the callers of each protocol send: a typical beginning, and random ones for the fuzzer. */

import { Frame, openBody } from "../../../core/rpc/frames.ts";
import { kv } from "../../../core/rpc/messages.ts";
import type { SeededRandom } from "../../sim/world/random.ts";
import { bytesOf, repeated, sized, uint } from "./bytes.ts";
import { grpcCall, HEALTH_CHECK, PATHS, PREFACE, randomHttp2 } from "./http2.ts";
import { helloRecord, plainRecord, RECORD } from "./tls.ts";

export function redisCommand(...words: string[]): Buffer {
  return bytesOf(`*${words.length}\r\n`, ...words.map((word) => `$${word.length}\r\n${word}\r\n`));
}

export function directFrame(kind: number, body: Uint8Array = bytesOf()): Buffer {
  return bytesOf(kind, sized(4, body));
}

export function httpRequest(path: string, ...headers: string[]): Buffer {
  return bytesOf([`GET ${path} HTTP/1.1`, "Host: localhost", ...headers, "", ""].join("\r\n"));
}

/** How a caller of each protocol begins. The last four come from load balancers and port scanners. */
export const GREETINGS = {
  "Redis": bytesOf(redisCommand("HELLO", "3"), redisCommand("PING")),
  "inline Redis": bytesOf("SENTINEL masters\r\nPING\r\n"),
  "HTTP/1": httpRequest("/readyz"),
  "gRPC": bytesOf(PREFACE, grpcCall(1, HEALTH_CHECK)),
  "a direct stream": bytesOf(directFrame(Frame.Open, openBody(kv.operate.path)), directFrame(Frame.Beat)),
  "TLS": bytesOf(helloRecord({ protocols: ["h2", "http/1.1"] }), plainRecord(RECORD.data, "x".repeat(40))),
  "ZooKeeper": sized(4, Buffer.alloc(12), uint(4, 3000), Buffer.alloc(8), sized(4, Buffer.alloc(16)), 0),
  "a ZooKeeper command": bytesOf("srvr\n"),
  "the PROXY protocol": bytesOf("PROXY TCP4 127.0.0.1 127.0.0.1 50000 6379\r\n", helloRecord()),
  "SSH": bytesOf("SSH-2.0-client\r\n"),
  "PostgreSQL": bytesOf(uint(4, 8), uint(4, 80_877_103)),
  "zeros": Buffer.alloc(64),
} as const;

/** The protocols that kv's own listeners speak, inside TLS or without it. */
export type Protocol = "redis" | "http" | "grpc" | "direct";

export const RANDOM_INPUT: Readonly<Record<Protocol, (random: SeededRandom) => Buffer>> = {
  redis: (random) => several(random, () => randomRedis(random)),
  http: (random) => several(random, () => randomHttp(random)),
  grpc: (random) => randomHttp2(random),
  direct: randomDirect,
};

function several(random: SeededRandom, one: () => Buffer): Buffer {
  return bytesOf(...Array.from({ length: random.pick([1, 1, 2, 5, 40]) }, one));
}

/** Commands that change the state of a connection, and none that would stop the server or lock others out. */
const REDIS_COMMANDS = [
  "PING",
  "AUTH x",
  "AUTH x y",
  "HELLO 3 AUTH x y SETNAME \xff",
  "HELLO 3",
  "RESET",
  "QUIT",
  "MULTI",
  "EXEC",
  "WATCH stray",
  "GET stray",
  "INCR stray",
  "BLPOP nothing 0",
  "SUBSCRIBE a",
  "PSUBSCRIBE *",
  "MONITOR",
  "CLIENT REPLY OFF",
  "CLIENT TRACKING ON",
  "PSYNC ? -1",
  "CLUSTER SLOTS",
  "SENTINEL get-master-addr-by-name \xff",
  "SENTINEL replicas mymaster",
  "INFO",
];
const REDIS_NONSENSE = [
  "*-1",
  "*0",
  "*2147483647",
  "*1\r\n$-5",
  "*1\r\n$999999999999",
  "*1\r\n:1",
  '"',
  "",
  "\0",
];

function randomRedis(random: SeededRandom): Buffer {
  if (random.chance(0.1)) return bytesOf(random.pick(REDIS_NONSENSE), "\r\n");
  const command = random.pick(REDIS_COMMANDS);
  return random.chance(0.2) ? bytesOf(command, "\r\n") : redisCommand(...command.split(" "));
}

const HTTP_METHODS = [
  "GET",
  "GET",
  "GET",
  "GET",
  "HEAD",
  "POST",
  "CONNECT",
  "OPTIONS",
  "PRI",
  "M-SEARCH",
  "get",
];
const HTTP_TARGETS = [
  ...[
    "/",
    "/livez",
    "/readyz",
    "/metrics",
    "/cluster.json",
    "/console/overview.json",
    "/console/diagnosis.json",
  ],
  ...[
    "/console/keys.json?prefix=%ff%&limit=-1",
    "/console/key.json?key=%&db=x",
    "/console/search.json?index=%00",
  ],
  ...[
    "/%",
    "/../..",
    "//",
    "//[",
    "/\xff",
    "*",
    "http://[",
    "http://x/livez",
    "a:1",
    `/${"x".repeat(40_000)}`,
  ],
];
const HTTP_VERSIONS = ["HTTP/1.1", "HTTP/1.1", "HTTP/1.1", "HTTP/1.0", "HTTP/0.9", "HTTP/2.0", ""];
const HTTP_HEADERS = [
  ...[
    "Host: [",
    "Host:",
    "Host: xn--a",
    "Host: a:99999",
    "Origin: null",
    "Sec-Fetch-Site: \xff",
    "TE: chunked",
  ],
  ...[
    "Connection: close",
    "Connection: keep-alive",
    "Connection: Upgrade\r\nUpgrade: h2c",
    "Upgrade: websocket",
  ],
  ...["Expect: 100-continue", "Expect: x", "Content-Length: 5", "Content-Length: 0", "Content-Length: -1"],
  ...[
    "Transfer-Encoding: chunked",
    "Authorization: Basic !",
    "Authorization: Basic /w==",
    "Authorization: Bearer \xff",
  ],
  ...["__proto__: x", "constructor: x", "Set-Cookie: a", " folded", "a: b\r\n".repeat(100) + "a: b"],
];
const HTTP_BODIES = [
  "",
  "",
  "",
  "hello",
  "5\r\nhello\r\n0\r\n\r\n",
  "0\r\nTrailer: x\r\n\r\n",
  "ffffffffffffffffff\r\n",
];

function randomHttp(random: SeededRandom): Buffer {
  const start = [HTTP_METHODS, HTTP_TARGETS, HTTP_VERSIONS].map((words) => random.pick(words)).join(" ");
  const host = random.chance(0.9) ? ["Host: localhost"] : [];
  const headers = Array.from({ length: random.pick([0, 0, 1, 1, 3]) }, () => random.pick(HTTP_HEADERS));
  return bytesOf([start, ...host, ...headers, "", ""].join("\r\n"), random.pick(HTTP_BODIES));
}

function randomDirect(random: SeededRandom): Buffer {
  const open = () =>
    directFrame(Frame.Open, openBody(random.pick(PATHS), random.pick(["", "", "x", "\xff:"])));
  const frames = [
    open,
    () => directFrame(Frame.Message),
    () => directFrame(Frame.Message),
    () => directFrame(Frame.Message, random.bytes(random.below(40))),
    () => bytesOf(Frame.Message, random.bytes(4)),
    () => repeated(directFrame(Frame.Beat), random.pick([1, 1000])),
    () => directFrame(Frame.End, random.bytes(random.below(3))),
  ];
  return bytesOf(open(), ...Array.from({ length: random.below(6) }, () => random.pick(frames)()));
}
