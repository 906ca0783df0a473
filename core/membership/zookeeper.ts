/** The port to this machine's own ZooKeeper server. The real one runs Java; the simulation has a model of it. */

import type { Coordinator } from "../coordination/coordinator.ts";
import type { Generation, Voter } from "../../proto/gen/kv/v1/peers.ts";

/** The highest ID that ZooKeeper allows a server. */
export const VOTER_ID_MAX = 254;

export interface VoterList {
  readonly voters: readonly Voter[];
  /**
   * The list's version, which rises with each change within a generation. It is 0 for a list that ZooKeeper has not
   * committed.
   */
  readonly version: number;
}

export type QuorumCertificate = Pick<Generation, "certificate" | "key">;

/** How one run of the server is configured. */
export interface Setup {
  readonly id: number;
  /**
   * The list of voters to start with, which names this machine. A list with a version is the one that the server has
   * saved.
   */
  readonly list: VoterList;
  /**
   * The certificate for the quorum's ports. It is undefined in an ensemble of version 0.4, whose voters never change.
   */
  readonly certificate: QuorumCertificate | undefined;
  /**
   * Whether the server founds the ensemble, and so votes without data. Any other empty server waits for a leader, and
   * copies its data.
   */
  readonly isFounder: boolean;
  /** Whether the server gets the long time limits, which a slow voter can meet. See `patience.ts`. */
  readonly isPatient: boolean;
}

export interface LocalZooKeeper {
  /**
   * The coordinator that connects to this machine's server only. That is up whenever kv is, and serves whenever it
   * reaches a majority.
   */
  readonly coordinator: Coordinator;
  readonly isRunning: boolean;
  /** The last lines that the server has printed. */
  readonly output: string;
  hasData(): boolean;
  /**
   * Returns the newest list of voters that the server has committed, or undefined if it has none, or that is damaged.
   */
  savedVoters(): VoterList | undefined;
  /** Returns why the server's saved list of voters cannot be trusted, or undefined if it can, or there is none. */
  damage(): string | undefined;
  start(setup: Setup): void;
  /** Whether the running server has finished starting, and listens for votes. Never rejects. */
  isListening(): Promise<boolean>;
  /**
   * Starts the stopped server once without data, so that it talks to nobody, and stops it again. Its data stays as it
   * is. Resolves with the reason if it cannot run. Never rejects.
   */
  trial(): Promise<string | undefined>;
  stop(): Promise<void>;
  /** Makes the running server replace its connections for elections with the voters of these IDs. Never rejects. */
  reconnect(ids: readonly number[]): Promise<void>;
  /** Syncs the server's files. ZooKeeper does not sync its first snapshot, and cannot start without that. */
  makeDurable(): Promise<void>;
  /** Durably leaves the stopped server without data and without a saved list. */
  setAside(): void;
  /** Replaces the voters. Rejects unless `version` is that of the present list. */
  changeVoters(voters: readonly Voter[], version: number): Promise<void>;
  /**
   * Tries the ports of another machine that a failover needs, and resolves with those that are blocked. Never rejects.
   *
   * @param isVoting its ZooKeeper votes and serves, so a refusal at the election port comes from a firewall
   */
  blockedPorts(machine: Pick<Voter, "address">, isVoting: boolean): Promise<number[]>;
  newCertificate(): QuorumCertificate;
}
