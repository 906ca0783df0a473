/** Assembles a front end for a cluster: its accounts, each with a router, and its listener. */

import type { AccountOptions } from "./accounts.ts";
import { CheckedAccounts } from "./acl/checked_accounts.ts";
import { TrustedAccounts } from "./acl/trusted_accounts.ts";
import { FrontEnd, type FrontEndOptions } from "./front_end.ts";
import { KeyspaceEvents } from "../router/pubsub/keyspace_events.ts";
import type { Order } from "../router/order.ts";
import { createRouter } from "../router/router.ts";

/** The ports and settings of a front end. */
export interface StartOptions
  extends Omit<FrontEndOptions, "accounts" | "keyspaceEvents">, Omit<AccountOptions, "backendOf"> {
  /** The cluster has TLS, and this front end has no rights of its own. */
  readonly hasUsers?: boolean;
  /** Otherwise: the password of the default user, and of the servers if they have one. */
  readonly password?: string | undefined;
  /** The first value of `notify-keyspace-events`. Undefined: that of the ring. */
  readonly events?: string | undefined;
  /** The setting `redisOrder`. */
  readonly order?: Order | undefined;
}

/** Resolves when the front end listens. Rejects with `refused` if its address cannot be bound. */
export function startFrontEnd(options: StartOptions): Promise<FrontEnd> {
  const keyspaceEvents = new KeyspaceEvents();
  const { order, parameters } = options;
  const waitsForReplicas = (parameters?.get("min-replicas-to-write") ?? 0) === 0;
  if (options.events !== undefined) void keyspaceEvents.set(options.events);
  const access: AccountOptions = {
    ...options,
    backendOf: (client) => createRouter({ ...client, order, keyspaceEvents, waitsForReplicas }),
  };
  const accounts = options.hasUsers
    ? new CheckedAccounts(access)
    : new TrustedAccounts(access, options.password);
  return FrontEnd.start({ ...options, accounts, keyspaceEvents });
}
