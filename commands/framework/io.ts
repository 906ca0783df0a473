/**
 * The standard streams and signals as commands see them: results go to `out`, messages to `err`.
 * Imports no library: main.ts needs it.
 */

import { closeDebuggerAtSignal } from "./debugger.ts";
import { KvError, quietly } from "../../core/platform/errors.ts";
import { VALUE_BYTES_MAX } from "../../core/platform/limits.ts";
import { printable } from "../../core/platform/text.ts";
export { bytesOf, jsonLine, oneLine, oneWord, quoted, wordOf } from "../../core/platform/escapes.ts";

export interface Io {
  readonly stdinIsTerminal: boolean;
  /** The width of the terminal that shows standard output; undefined for a pipe or a file. */
  readonly columns?: number | undefined;
  /** True in kv's shell, where each result takes one line, and standard input is not a stream of data. */
  readonly isLineByLine?: boolean;
  /** Replaces the progress line; "" clears it. Undefined if standard error is not a terminal. */
  progress?(text: string): void;
  /** True if a VALUE of `-` is that text, and does not stand for standard input. */
  readonly isDashText?: boolean;
  /**
   * Resolves when the user types Ctrl-C in the shell. A command that calls it finishes by itself then. Elsewhere it is
   * undefined, and Ctrl-C is a signal.
   */
  interrupted?(): Promise<void>;
  /**
   * Aborts at any other Ctrl-C in the shell. The command's clients are closed then, so only long work that needs no
   * client must look at it.
   */
  readonly signal?: AbortSignal;
  /** Reports that a conditional write did not happen. A script fails then, even if later commands succeed. */
  conditionFailed?(): void;
  /** Writes to standard output. Throws if the disk is full or the pipe is closed. */
  out(text: string | Uint8Array): void;
  /** Writes a message and a line end to standard error. Characters that a terminal would obey are escaped. */
  err(line: string): void;
  /** Standard input, in chunks. */
  stdin(): AsyncIterable<Uint8Array>;
}

/** The streams of this process. */
export function systemIo(): Io {
  const encoder = new TextEncoder();
  const show = (text: string) => quietly(() => writeAll(Deno.stderr, encoder.encode(`\r\x1b[K${text}`)));
  return {
    stdinIsTerminal: Deno.stdin.isTerminal(),
    ...Deno.stdout.isTerminal() ? { columns: Deno.consoleSize().columns } : {},
    ...Deno.stderr.isTerminal() ? { progress: show } : {},
    out: (text) => writeAll(Deno.stdout, typeof text === "string" ? encoder.encode(text) : text),
    err: (line) => quietly(() => writeAll(Deno.stderr, encoder.encode(printable(line, "\n\t") + "\n"))),
    stdin: () => Deno.stdin.readable,
  };
}

/** Ignores errors of standard output: a server keeps running when its reader is gone. */
export function ignoringOutputErrors(io: Io): Io {
  return { ...io, out: (text) => quietly(() => io.out(text)) };
}

/**
 * Writes all bytes, in a loop. A terminal or pipe that another process has made non-blocking accepts partial writes.
 */
function writeAll(stream: { writeSync(bytes: Uint8Array): number }, bytes: Uint8Array): void {
  for (let written = 0; written < bytes.length;) {
    try {
      written += stream.writeSync(bytes.subarray(written));
    } catch (error) {
      if (!(error instanceof Deno.errors.WouldBlock)) throw error;
    }
  }
}

/** The exit code when a second signal ends the process at once. Shells report the same code after Ctrl-C. */
export const KILLED = 130;

/**
 * Resolves at the first of these signals; a second one ends the process at once. In the shell it resolves at Ctrl-C.
 *
 * @param impatient the signals that count as a second one
 */
export function stopSignal<S extends Deno.Signal>(
  io: Pick<Io, "err" | "interrupted">,
  signals: readonly S[],
  message = "stopping; a second signal stops at once",
  impatient: readonly S[] = signals,
): Promise<S> {
  if (io.interrupted !== undefined) return io.interrupted().then(() => signals[0]!);
  const first = Promise.withResolvers<S>();
  let isStopping = false;
  const onSignal = (signal: S) => {
    if (isStopping && impatient.includes(signal)) Deno.exit(KILLED);
    if (isStopping) return;
    isStopping = true;
    io.err(message);
    first.resolve(signal);
  };
  for (const signal of signals) Deno.addSignalListener(signal, () => onSignal(signal));
  closeDebuggerAtSignal();
  return first.promise;
}

/** Reads all of standard input as a value. It fails beyond the largest value size, because the input may be endless. */
export async function readValue(io: Io): Promise<Uint8Array> {
  if (io.isLineByLine) io.err("Type or paste the value, and press Enter:");
  const parts: Uint8Array[] = [];
  let length = 0;
  for await (const piece of io.stdin()) {
    parts.push(piece);
    length += piece.length;
    if (length <= VALUE_BYTES_MAX) continue;
    throw new KvError(
      "too-large",
      `the value on standard input has more than ${VALUE_BYTES_MAX} bytes. Split it, and put each part under its own key`,
    );
  }
  return Buffer.concat(parts);
}

const COLORS = { red: 31, green: 32, yellow: 33 } as const;

/** The text in a colour, if a terminal shows it and the user has not set NO_COLOR. */
export function painted({ columns }: Io, color: keyof typeof COLORS, text: string): string {
  return columns === undefined || Deno.noColor ? text : `\x1b[${COLORS[color]}m${text}\x1b[0m`;
}
