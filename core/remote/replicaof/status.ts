/** How far a replay is: a line that changes on a terminal, and elsewhere a line now and then. */

import type { Clock } from "../../platform/ports.ts";

const TERMINAL_MS = 500;
const LOG_MS = 10_000;

export interface StatusOutput {
  err(line: string): void;
  /** Overwrites the progress line on the terminal. It is undefined if the output is not a terminal. */
  readonly progress?: ((line: string) => void) | undefined;
}

export class Status {
  #last = { phase: "", done: 0, atMs: 0, line: "" };

  constructor(
    private readonly io: StatusOutput,
    private readonly clock: Clock,
    readonly warn = (text: string): void => this.say(`warning: ${text}`),
  ) {}

  readonly say = (line: string): void => {
    this.io.progress?.("");
    this.io.err(line);
  };

  /** Returns the status of one of several jobs, whose lines begin with `subject`. */
  about(subject: string): Status {
    const { io } = this;
    const named = (line: string) => line && `${subject}: ${line}`;
    const progress = io.progress && ((line: string) => io.progress?.(named(line)));
    return new Status(
      { err: (line) => io.err(named(line)), progress },
      this.clock,
      (text) => this.warn(named(text)),
    );
  }

  /** Shows the progress of a phase, if an update is due. `total` is Infinity if it is unknown. */
  show(phase: string, done: number, total: number, unit: string, more = ""): void {
    const { io } = this;
    const last = this.#last;
    const atMs = this.clock.monotonicMs();
    if (phase !== last.phase || done < last.done) return void (this.#last = { phase, done, atMs, line: "" });
    if (atMs - last.atMs < (io.progress === undefined ? LOG_MS : TERMINAL_MS)) return;
    const rate = Math.ceil(1000 * (done - last.done) / (atMs - last.atMs));
    const isBounded = total < Infinity;
    const left = isBounded && rate > 0 ? `, ${Math.ceil((total - done) / rate)} s left` : "";
    const line = `${phase}: ${done}${
      isBounded ? ` of ${total}` : ""
    } ${unit}, ${rate} a second${left}${more}`;
    this.#last = { phase, done, atMs, line };
    if (io.progress !== undefined) io.progress(line);
    else if (line !== last.line) io.err(line);
  }
}
