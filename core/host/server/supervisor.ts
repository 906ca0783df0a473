/** Tells systemd how far the server is, by the protocol of sd_notify(3). A unit with `Type=notify` waits for that. */

import type { Plan } from "./plan.ts";
import { messageOf } from "../../platform/errors.ts";
import type { Cancel } from "../../platform/ports.ts";
import { Serial } from "../../platform/serial.ts";
import { environment, systemClock } from "../../platform/system.ts";

/**
 * How often a server asks systemd to extend the unit's timeout. A start, or a save at a stop, takes as long as its data
 * needs.
 */
const EXTEND_PERIOD_MS = 2000;
const EXTENSION_MS = 90_000;

/**
 * Reports the server's state to systemd. It does nothing unless `supervised` asks for that, and systemd has named its
 * socket.
 */
export class Supervisor {
  readonly #socket: string | undefined;
  #stopExtending: Cancel | undefined;
  readonly #sends = new Serial();
  #hasWarned = false;

  constructor(private readonly plan: Pick<Plan, "conf" | "io">) {
    const isWanted = ["systemd", "auto"].includes(plan.conf.supervised);
    // A leading @ stands for the zero byte of an abstract socket.
    this.#socket = isWanted ? environment("NOTIFY_SOCKET")?.replace(/^@/, "\0") : undefined;
  }

  get isPresent(): boolean {
    return this.#socket !== undefined;
  }

  starting(): void {
    this.#extend("Loading");
  }

  /** Keeps systemd waiting for the save before a stop, until {@link stopping}. */
  saving(): void {
    this.stopping();
    this.#extend("Saving");
  }

  #extend(status: string): void {
    if (this.#socket === undefined) return;
    const extend = () => this.#send(`STATUS=${status}\nEXTEND_TIMEOUT_USEC=${1000 * EXTENSION_MS}\n`);
    extend();
    this.#stopExtending = systemClock.every(EXTEND_PERIOD_MS, extend);
  }

  ready(): void {
    this.#stopExtending?.();
    this.#send("STATUS=Ready to accept connections\nREADY=1\n");
  }

  /**
   * Reports that the server is drained, and will never serve. It still reports its start as over, so that systemd does
   * not wait for that.
   */
  drained(): void {
    this.#stopExtending?.();
    this.#send("STATUS=Drained\nREADY=1\n");
  }

  stopping(): void {
    this.#stopExtending?.();
    this.#send("STOPPING=1\n");
  }

  #send(message: string): void {
    const path = this.#socket;
    if (path === undefined) return;
    this.#sends.run(() => sendDatagram(path, message)).catch((error) => {
      if (!this.#hasWarned) this.plan.io.err(`warning: cannot notify systemd: ${messageOf(error)}`);
      this.#hasWarned = true;
    });
  }
}

/**
 * Sends a datagram to a Unix socket. Deno sends only from a bound socket, so it binds an abstract one, which leaves no
 * file behind.
 */
async function sendDatagram(path: string, message: string): Promise<void> {
  const socket = Deno.listenDatagram({ transport: "unixpacket", path: `\0kv-${crypto.randomUUID()}` });
  try {
    await socket.send(new TextEncoder().encode(message), { transport: "unixpacket", path });
  } finally {
    socket.close();
  }
}
