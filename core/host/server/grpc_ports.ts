/** Carries the restrictions of the Redis port over to the gRPC ports and to the console. */

import { isIP } from "node:net";
import { hasPeers } from "./machine.ts";
import { type Plan, presentConf } from "./plan.ts";
import { isProtected } from "./listeners.ts";
import { writeOperatorPassword } from "../../cluster/operator_password.ts";
import { hostOf } from "../../console/same_site.ts";
import { boundHost } from "../../frontend/config/values.ts";
import { isLoopback, joinAddress, splitAddress, unmapped } from "../../platform/address.ts";
import { systemDisk } from "../../platform/disk.ts";
import { messageOf } from "../../platform/errors.ts";
import type { Machine } from "../../server/machine.ts";

/** Keeps the server's credentials up to date with the directives, and with CONFIG SET. */
export class GrpcPorts {
  /** True while the server's files restrict the default user, and the ring may not have that restriction yet. */
  #awaitsUsers: boolean;

  constructor(private readonly plan: Plan, private readonly machine: Machine, restrictsDefault: boolean) {
    this.#awaitsUsers = restrictsDefault;
    this.#update();
    plan.parameters.onChange((changes) => {
      if ("tls-auth-clients" in changes) this.#update();
    });
  }

  /**
   * Notes that the cluster has stored the users that the server's files declare. Until then, the gRPC ports demand a
   * login as a precaution if those files restrict the default user.
   */
  usersApplied(): void {
    if (!this.#awaitsUsers) return;
    this.#awaitsUsers = false;
    this.#update();
  }

  /**
   * Saves the password that gives the operator all rights in the data directory, now and whenever it changes. The
   * caller holds that directory's lock.
   */
  keepPassword(): void {
    const { credentials, directory, io } = this.plan;
    const write = () => {
      const password = credentials.operatorPassword;
      try {
        if (password !== undefined) writeOperatorPassword(systemDisk, directory, password);
      } catch (error) {
        // A server must start with a full disk too.
        io.err(`warning: the operator's password was not saved: ${messageOf(error)}`);
      }
    };
    write();
    credentials.onChange(write);
  }

  #update(): void {
    const { plan } = this;
    // The ports of a machine with peers listen on an address of `bind` in any case.
    const host = hasPeers(plan.typed) ? undefined : splitAddress(this.machine.node.address).host;
    plan.credentials.restrict({
      barrier: barrierAt(plan, host),
      needsLogin: this.#awaitsUsers || (isProtected(plan) && !listensOnLoopback(plan)),
    });
  }
}

/**
 * Returns why the Redis port would refuse any caller at `host`, one of this machine's addresses, even with the right
 * password: for example, `bind` does not name it. Returns undefined if nothing keeps the caller out.
 */
export function barrierAt(plan: Plan, host: string | undefined): string | undefined {
  if (plan.flags.boolean("open-own-ports")) return undefined;
  const conf = presentConf(plan);
  if (conf.bind.length === 0 || conf.port + conf["tls-port"] === 0) return "the Redis port is a Unix socket";
  if (conf.port === 0 && conf["tls-auth-clients"] === "yes") {
    return "the Redis port asks for a client certificate";
  }
  // A caller on loopback is on this machine, and so reaches every address of `bind`.
  if (host === undefined || isLoopbackHost(host)) return undefined;
  return conf.bind.some((word) => mayCover(boundHost(word), host)) ? undefined : `bind does not name ${host}`;
}

/**
 * Whether a listener bound to `bound` may be reachable at `host`. Names are not resolved, so a name may stand for any
 * address but one of loopback.
 */
function mayCover(bound: string, host: string): boolean {
  if (isLoopbackHost(bound)) return false;
  if (isIP(bound) === 0 || isIP(host) === 0) return true;
  const wildcard = hostOf(host)?.startsWith("[") ? "[::]" : "0.0.0.0";
  return hostOf(bound) === hostOf(host) || hostOf(bound) === wildcard;
}

function listensOnLoopback({ conf }: Plan): boolean {
  return conf.bind.map(boundHost).some((host) => isLoopbackHost(host) || /^[0:.]+$/.test(host));
}

/** Whether the host is a loopback address, also in the IPv4-mapped form that a socket at `::` reports. */
function isLoopbackHost(host: string): boolean {
  return isLoopback(joinAddress({ host: unmapped(host), port: 0 }));
}
