/**
 * Keeps an exception of the runtime's TLS, HTTP or HTTP/2 code from ending a server. Deno throws on some input, often in
 * a callback of its own that no `catch` of kv surrounds. An asynchronous context then names the connection, which is
 * closed. Deno drops that context before it reports the exception of a timer, so such a connection ends by its timeouts.
 *
 * An exception that has passed through kv's code, or a library's, may have left work half done. So it still ends the
 * process, as does one whose stack is too deep to tell. The stack shows where an error was created, so a listener of an
 * accepted socket must not throw the error that it gets.
 */

import { AsyncLocalStorage } from "node:async_hooks";
import type { Socket } from "node:net";
import type { World } from "../platform/ports.ts";
import { onUncaught } from "../platform/uncaught.ts";

/** The least depth of the stacks that errors record. An exception in HTTP/2 can lie deeper than V8's default of 10. */
const STACK_FRAMES = 25;
/** The least time between two log lines about contained exceptions. Their sender can cause any number. */
const LOG_PERIOD_MS = 60_000;

/** A line of a stack that lies in one of Deno's modules, or in a built-in function of V8. */
const RUNTIME_FRAME = /^ +at (?:[^(]*\()?(?:ext:|node:|<anonymous>)/;
/** A line of a stack that lies in Deno's code for TLS, HTTP or HTTP/2. */
const PROTOCOL_FRAME = /\b(?:ext:deno_node\/|node:)(?:internal(?:_binding)?\/)?_?(?:tls|http)/;

/** The codes of exceptions by which the runtime refuses a call. Unlike the failure of a connection, they are not emitted. */
const MISUSE_CODE = /^ERR_(?:HTTP2_INVALID_|(?:INTERNAL_)?ASSERTION)/;

/** Where a server reports the exceptions that it contains. */
type Reporting = Pick<World, "clock" | "log">;

/** The socket whose input has led to the running code. */
const sockets = new AsyncLocalStorage<Socket>();
/** Whether uncaught errors are looked at. That begins with the first connection, so commands never do it. */
let isWatching = false;
let loggedMs = -Infinity;

/**
 * Wraps a function of the runtime that works for this socket. If it throws, now or in a callback that it schedules, only
 * the socket is closed. Pass the runtime's function itself, or a bound one: a closure around it counts as kv's code.
 */
export function contained<Args extends unknown[]>(
  socket: Socket,
  world: Reporting,
  step: (...args: Args) => unknown,
): (...args: Args) => void {
  if (!isWatching) {
    isWatching = true;
    Error.stackTraceLimit = Math.max(Error.stackTraceLimit, STACK_FRAMES);
    onUncaught((error) => contain(error, sockets.getStore(), world));
  }
  return (...args) => runContained(socket, world, step, args);
}

function runContained<Args extends unknown[]>(
  socket: Socket,
  world: Reporting,
  step: (...args: Args) => unknown,
  args: Args,
): void {
  try {
    sockets.run(socket, step, ...args);
  } catch (error) {
    if (!contain(error, socket, world)) throw error;
  }
}

/** Closes the socket, and returns true, if the error is one of the runtime's protocols. */
function contain(error: unknown, socket: Socket | undefined, { clock, log }: Reporting): boolean {
  if (!(error instanceof Error) || !isOfProtocol(error)) return false;
  // It may be the failure of an outgoing connection, for which kv lacks a listener.
  if (socket === undefined && !isMisuse(error)) return false;
  const nowMs = clock.monotonicMs();
  if (nowMs - loggedMs >= LOG_PERIOD_MS) {
    loggedMs = nowMs;
    const client = socket === undefined ? "unknown" : `${socket.remoteAddress}:${socket.remotePort}`;
    const what =
      "the runtime has failed on a connection, and the server goes on; suppressing this message for 60 s";
    log("warn", what, { client, stack: error.stack });
  }
  socket?.destroy();
  return true;
}

/** Whether the runtime's TLS or HTTP code has thrown the error, with no other code between it and the `catch`. */
function isOfProtocol({ stack = "", message }: Error): boolean {
  // The message may quote input, with line breaks.
  const frames = stack.split("\n").slice(message.split("\n").length);
  const foreign = frames.findIndex((frame) => !RUNTIME_FRAME.test(frame));
  const unwound = foreign < 0 ? frames : frames.slice(0, foreign);
  const isComplete = foreign < 0
    ? frames.length < Error.stackTraceLimit
    : frames[foreign]!.includes(`at ${runContained.name} (`);
  return isComplete && unwound.some((frame) => PROTOCOL_FRAME.test(frame));
}

/** Whether the error stems from a mistake in code, and does not report what has happened to a connection. */
function isMisuse(error: NodeJS.ErrnoException): boolean {
  return error instanceof TypeError || error instanceof RangeError || MISUSE_CODE.test(error.code ?? "");
}
