/** A server's session at the coordinator, and the reconciliation loop that runs on it. */

import type { Credentials } from "./credentials.ts";
import { ensurePaths, pathsBelow } from "./registry.ts";
import type { SharedSecret } from "./shared_secret.ts";
import {
  type Coordinator,
  hasFault,
  NotAdmittedError,
  type Session,
  type SessionState,
} from "../coordination/coordinator.ts";
import type { Config } from "../platform/config.ts";
import { messageOf } from "../platform/errors.ts";
import type { GracefulStop } from "../platform/graceful_stop.ts";
import type { Address, Cancel } from "../platform/ports.ts";
import type { TlsWorld } from "../tls/transition.ts";
import { Trouble } from "../platform/troubles.ts";

/** The longest backoff before a server reads the coordinator's state again after a failure. Half of it is jitter. */
const RETRY_MS = 300;

/** The dependencies and settings of a master or a node. */
export interface ServerOptions {
  readonly world: TlsWorld;
  readonly coordinator: Coordinator;
  readonly config: Config;
  /** Where to listen; port 0 takes a free one. */
  readonly address: Address;
  /** The address that clients and other servers use; undefined: the one it listens on. */
  readonly advertised?: Address | undefined;
  /** The credentials of the process. Without them and without TLS, every caller has all rights. */
  readonly credentials?: Credentials | undefined;
  /** The secret of the servers, if they share it through the operator's ZooKeeper. */
  readonly sharedSecret?: Pick<SharedSecret, "bind" | "leftOpen"> | undefined;
  /** The stop of the process, if the server shares its limit with other parts. */
  readonly gracefulStop?: GracefulStop | undefined;
  /** The highest ring level that the server announces. The simulation sets it to stage a rolling upgrade. */
  readonly level?: number | undefined;
}

/** How many polls of the coordinator in a row a server skips while `SessionUser.isCalm` is true. */
const CALM_POLLS_SKIPPED = 4;

/** A server's work at the coordinator. */
export interface SessionUser {
  /** Reads the coordinator's state, and reconciles it with the server's. Passes never overlap. */
  pass(session: Session): Promise<void>;
  /**
   * Whether the next periodic poll of the coordinator may be skipped: the last {@link pass} has set a watch on all that
   * it has read, and only time has passed since.
   */
  isCalm?(): boolean;
  /** Called when the session has ended. Its ephemeral nodes are gone, or will be. */
  ended(): void;
}

/** Keeps a session open at the coordinator, and runs a pass whenever something may have changed. */
export class SessionLoop {
  #session: Session | undefined;
  /** When the session lost its connection; Infinity while it has one. */
  #suspendedMs = Infinity;
  /**
   * Whether this session has made sure that the coordinator has the parent nodes under which servers register and lock.
   */
  #hasParents = false;
  /** How many attempts in a row to read the coordinator's state, and act on it, have failed. */
  #failures = 0;
  readonly #trouble: Trouble;
  #wanted = false;
  #running: Promise<void> | undefined;
  #halted = false;
  #cancelTimer: Cancel = () => {};

  /** Creates the loop. It also polls every `periodMs`, because watches are only hints, and can be lost. */
  constructor(
    private readonly options: Pick<ServerOptions, "world" | "coordinator" | "config">,
    private readonly periodMs: number,
    private readonly user: SessionUser,
  ) {
    this.#trouble = new Trouble(options.world, "coordinator");
  }

  /** The state of the present session; `suspended` while there is none. */
  get state(): SessionState {
    return this.#session?.state ?? (this.#halted ? "closed" : "suspended");
  }

  /** Whether the session is certainly unexpired. Once this is false, another process may hold its locks. */
  get mayLive(): boolean {
    const { world: { clock }, config: { sessionTimeoutMs } } = this.options;
    return clock.monotonicMs() < (this.#session?.aliveUntilMs ?? this.#suspendedMs + sessionTimeoutMs);
  }

  /** Requests another pass; concurrent requests are coalesced. The first call opens the session. */
  readonly wake = (): void => {
    this.#wanted = true;
    if (this.#running === undefined && !this.#halted) this.#running = this.#run();
  };

  /**
   * Stops the loop, waits for the work in progress, and closes the session. That removes the session's ephemeral nodes
   * if the coordinator can be reached.
   */
  async stop(): Promise<void> {
    this.#halted = true;
    this.#cancelTimer();
    await this.#running;
    this.#trouble.clear();
    await this.#session?.close();
  }

  async #run(): Promise<void> {
    const { clock, random, log } = this.options.world;
    this.#cancelTimer();
    let pauseMs = this.periodMs;
    while (this.#wanted && !this.#halted && pauseMs === this.periodMs) {
      this.#wanted = false;
      try {
        await this.#pass();
        this.#failures = 0;
        this.#trouble.resolve();
      } catch (error) {
        this.#failures = error instanceof NotAdmittedError ? 0 : this.#failures + 1;
        log("debug", "a pass over the coordinator has failed", { error: messageOf(error) });
        // A machine that waits for its peers says so itself.
        if (error instanceof NotAdmittedError) this.#trouble.clear();
        else this.#trouble.report(error);
        pauseMs = RETRY_MS / 2 + random.below(RETRY_MS / 2);
      }
    }
    this.#running = undefined;
    if (!this.#halted) this.#cancelTimer = clock.after(pauseMs, () => this.#poll(CALM_POLLS_SKIPPED));
  }

  #poll(skipsLeft: number): void {
    const maySkip = skipsLeft > 0 && this.#failures === 0 && this.state === "connected" && !this.#wanted;
    if (!maySkip || !this.user.isCalm?.()) return this.wake();
    this.#cancelTimer = this.options.world.clock.after(this.periodMs, () => this.#poll(skipsLeft - 1));
  }

  async #pass(): Promise<void> {
    const session = this.#session ?? await this.#open();
    if (this.#halted) return;
    try {
      if (!this.#hasParents) await ensurePaths(session, pathsBelow(this.options.config.root));
      this.#hasParents = true;
      await this.user.pass(session);
    } catch (error) {
      if (hasFault(error, "no-node")) this.#hasParents = false;
      throw error;
    }
  }

  async #open(): Promise<Session> {
    const { coordinator, world: { log } } = this.options;
    const session = await coordinator.open().catch((error) => {
      if (this.#failures === 0 && !(error instanceof NotAdmittedError)) {
        log("warn", "cannot open a session at the coordinator; retrying", { error: messageOf(error) });
      }
      throw error;
    });
    this.#hasParents = false;
    this.#session = session;
    session.onState((state) => this.#changed(session, state));
    return session;
  }

  #changed(session: Session, state: SessionState): void {
    if (this.#halted || session !== this.#session) return;
    this.#suspendedMs = state === "suspended" ? this.options.world.clock.monotonicMs() : Infinity;
    if (state === "suspended") return;
    if (state !== "connected") {
      this.options.world.log("warn", "the coordinator has ended the session; opening a new one", { state });
      this.#session = undefined;
      this.user.ended();
    }
    // Watches may have been missed while the session was suspended.
    this.wake();
  }
}
