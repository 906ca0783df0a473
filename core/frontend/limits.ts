/** The limits of a front end. The manual's page for Redis users states each of them. */

const KIB = 1024;
const MIB = 1024 * KIB;

/** Tests pass smaller ones. */
export interface Limits {
  readonly connections: number;
  /** One command on the wire; or all commands of a MULTI, with the keys that it watches. */
  readonly requestBytes: number;
  /** The requests that all connections together hold in memory. */
  readonly allRequestBytes: number;
  /** A connection with more unread replies runs no further command. A subscriber with more is closed. */
  readonly unreadBytes: number;
  /** The same for all connections together. */
  readonly allUnreadBytes: number;
  /** A connection that is over one of these two limits, and reads nothing for this long, is closed. */
  readonly unreadMs: number;
  /** A connection that has to authenticate, and has not after this time, is closed. */
  readonly authenticationMs: number;
  /** A connection that neither waits nor subscribes is closed after this long without a command. 0: never. */
  readonly idleMs: number;
  /** The names of a connection's channels and patterns, with 64 bytes more for each. */
  readonly subscriptionBytes: number;
}

/** The limits of the product. */
export const LIMITS: Limits = {
  connections: 10_000,
  requestBytes: 3 * MIB,
  allRequestBytes: 256 * MIB,
  unreadBytes: 32 * MIB,
  allUnreadBytes: 256 * MIB,
  unreadMs: 10_000,
  authenticationMs: 60_000,
  idleMs: 0,
  subscriptionBytes: 16 * MIB,
};

/** A connection that holds less than this is not held back by the limits for all connections together. */
export const SMALL_BYTES = 16 * KIB;

/** A number of bytes, as errors name a limit. */
export function sizeText(bytes: number): string {
  return bytes % MIB === 0 ? `${bytes / MIB} MiB` : `${bytes} bytes`;
}
