/** Callers that send without end, and never read. */

import { Frame, openBody } from "../../../core/rpc/frames.ts";
import { kv } from "../../../core/rpc/messages.ts";
import { bytesOf, type Part, repeated, sized, uint } from "./bytes.ts";
import {
  callWithTrailers,
  END_HEADERS,
  FRAME,
  frame,
  grpcCall,
  headerBlock,
  HEALTH_CHECK,
  inflatedCall,
  INFLATING_START,
  openCall,
  PREFACE,
} from "./http2.ts";
import { directFrame, httpRequest, type Protocol, redisCommand } from "./protocols.ts";

const CHUNK_BYTES = 64 << 10;

export interface Flood {
  readonly start: Buffer;
  /** Returns the flood's part with this number. */
  chunk(number: number): Buffer;
}

/** A flood that repeats the same bytes. */
function repeating(start: Part, unit: Part): Flood {
  const bytes = bytesOf(unit);
  const chunk = repeated(bytes, Math.ceil(CHUNK_BYTES / bytes.length));
  return { start: bytesOf(start), chunk: () => chunk };
}

/** A flood of HTTP/2 streams, from ID 3 on. */
function ofStreams(unit: (streamId: number) => Buffer, start = PREFACE): Flood {
  const count = Math.ceil(CHUNK_BYTES / unit(3).length);
  const chunk = (number: number) =>
    bytesOf(...Array.from({ length: count }, (_, i) => unit(3 + 2 * (number * count + i))));
  return { start, chunk };
}

const IN_CALL = bytesOf(PREFACE, openCall(1, HEALTH_CHECK));
const EMPTY_MESSAGES = frame(FRAME.data, 0, 1, repeated(bytesOf(0, sized(4)), 3000));
const OPERATE = directFrame(Frame.Open, openBody(kv.operate.path));

export const FLOODS: Readonly<Record<Protocol, Readonly<Record<string, Flood>>>> = {
  redis: {
    "commands": repeating("", redisCommand("PING")),
    "unknown commands": repeating("", "x\n"),
    "empty lines": repeating("", "\r\n"),
    "one line": repeating("", "x"),
    "bytes after QUIT": repeating(redisCommand("QUIT"), "x"),
  },
  http: {
    "requests": repeating("", httpRequest("/readyz")),
    "requests that the runtime answers": repeating("", httpRequest("/", "Expect: x")),
    "a body": repeating(httpRequest("/livez", "Content-Length: 99999999999"), "x"),
    "trailers": repeating(bytesOf(httpRequest("/livez", "Transfer-Encoding: chunked"), "0\r\n"), "a: b\r\n"),
    "headers": repeating("GET / HTTP/1.1\r\n", "a:\r\n"),
    "one header": repeating("GET / HTTP/1.1\r\na: ", "x"),
    "empty lines": repeating("", "\r\n"),
  },
  grpc: {
    "pings": repeating(PREFACE, frame(FRAME.ping, 0, 0, "12345678")),
    "settings": repeating(PREFACE, frame(FRAME.settings, 0, 0)),
    "window updates": repeating(PREFACE, frame(FRAME.windowUpdate, 0, 0, uint(4, 1))),
    "GOAWAY frames": repeating(IN_CALL, frame(FRAME.goaway, 0, 0, uint(4, 0), uint(4, 0))),
    "unknown frames": repeating(PREFACE, frame(99, 0, 0)),
    "calls": ofStreams((id) => grpcCall(id, HEALTH_CHECK)),
    "calls of no method": ofStreams((id) => grpcCall(id, "/none")),
    "calls that stay open": ofStreams((id) => openCall(id, HEALTH_CHECK)),
    "cancelled calls": ofStreams((id) =>
      bytesOf(openCall(id, HEALTH_CHECK), frame(FRAME.reset, 0, id, uint(4, 8)))
    ),
    "malformed calls": ofStreams((id) => frame(FRAME.headers, END_HEADERS, id, 0x82)),
    "large headers": ofStreams((id) => inflatedCall(id, 100), INFLATING_START),
    "too many headers": ofStreams((id) => inflatedCall(id, 200), INFLATING_START),
    "trailers": ofStreams((id) => callWithTrailers(id, 200), INFLATING_START),
    "continuations": repeating(
      bytesOf(PREFACE, openCall(1, HEALTH_CHECK, 0)),
      frame(FRAME.continuation, 0, 1, headerBlock([["a", "x".repeat(1000)]])),
    ),
    "empty data": repeating(IN_CALL, frame(FRAME.data, 0, 1)),
    "single bytes": repeating(
      bytesOf(IN_CALL, frame(FRAME.data, 0, 1, 0, uint(4, 4e6))),
      frame(FRAME.data, 0, 1, 0),
    ),
    "empty messages": repeating(IN_CALL, EMPTY_MESSAGES),
    "bytes after an error": repeating(bytesOf(PREFACE, frame(FRAME.data, 0, 0)), "x"),
  },
  direct: {
    "heartbeats": repeating(OPERATE, directFrame(Frame.Beat)),
    "messages": repeating(OPERATE, directFrame(Frame.Message)),
  },
};
