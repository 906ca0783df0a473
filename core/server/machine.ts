/** What differs between a standalone server and one of several machines. */

import type { Started } from "./started.ts";
import type { SharedSecret } from "../cluster/shared_secret.ts";
import type { Coordinator } from "../coordination/coordinator.ts";
import type { FormerMember } from "../membership/member_files.ts";
import type { Peer } from "../membership/peer.ts";
import type { Address, Call } from "../platform/ports.ts";

export interface Machine {
  readonly isAlone: boolean;
  readonly node: Listening;
  readonly master: Listening;
  /** A line for the operator on how the data is replicated, such as `a write needs 2 machines`. */
  readonly about: string;
  /** Sets up the machine's coordinator, and resolves when the master and the node may start. */
  coordinate(started: Started): Promise<Coordination>;
}

/**
 * The coordinator that a machine's node and master share, and the node's options that depend on whether it has peers.
 */
export interface Coordination {
  readonly coordinator: Coordinator;
  readonly peer?: Peer;
  readonly sharedSecret?: SharedSecret;
  /** The former membership of a standalone server that still listens where it did as a member. */
  readonly former?: FormerMember;
  /** Replaces the machines' secret. `tlsEndId` is given if that is for the end of a transition to TLS. */
  readonly rotateSecret?: (call: Call, tlsEndId?: string) => Promise<void>;
}

export interface Listening {
  readonly address: Address;
  readonly advertised?: Address | undefined;
}
