/**
 * The directives that protect something or decide a result, and that kv lacks. Whether one is unmet depends on the other directives and on
 * the flags: a list of ciphers asks for nothing if there is no TLS port.
 */

import { hasPeers } from "./machine.ts";
import type { Plan } from "./plan.ts";
import { missingSuites, missingTls12Suites } from "./tls_ciphers.ts";
import { isUnmet, type ParameterName } from "../../frontend/config/parameters.ts";

export interface UnmetSafeguard {
  readonly name: ParameterName;
  /** Why kv cannot obey the directive, and what the user can do about it. */
  readonly why: string;
}

type Setup = Pick<Plan, "conf" | "config" | "typed">;

/**
 * A check for each such directive of Redis that kv lacks. It returns why this server cannot give what the directive
 * asks for, or undefined if nothing is lost.
 */
const CHECKS: { readonly [Name in ParameterName]?: (setup: Setup) => string | undefined } = {
  "tls-cluster": whyPeersAreUnencrypted,
  "tls-replication": whyPeersAreUnencrypted,
  "tls-ciphers": (setup) => whyCiphersDiffer(setup, "tlsv1.2", missingTls12Suites(setup.conf["tls-ciphers"])),
  "tls-ciphersuites": (setup) =>
    whyCiphersDiffer(setup, "tlsv1.3", missingSuites(setup.conf["tls-ciphersuites"])),
  "bind-source-addr": ({ conf, typed }) =>
    hasPeers(typed) || conf.replicaof.length > 0
      ? "the system chooses the source of kv's outgoing connections. Set it in the route, and remove the directive"
      : undefined,
  "socket-mark-id": () =>
    "kv marks no packets. Let the firewall match its user or cgroup, and remove the directive",
  "replica-read-only": ({ conf }) =>
    conf.replicaof.length > 0
      ? "kv refuses writes while it follows a Redis. Remove the directive, and write to the source"
      : undefined,
  "replica-ignore-maxmemory": ({ conf }) =>
    conf.replicaof.length > 0 && conf.maxmemory > 0
      ? "kv evicts nothing while it follows a Redis. Remove the directive, and set maxmemory at the source"
      : undefined,
  "min-replicas-max-lag": ({ conf }) =>
    conf["min-replicas-to-write"] > 0
      ? "in kv, 0 does not turn min-replicas-to-write off. Remove both directives"
      : undefined,
};

/** The values that ask for something, of the directives that kv meets in part. */
const PARTLY_MET: { readonly [Name in ParameterName]?: unknown } = {
  "tls-replication": "yes",
  "tls-cluster": "yes",
  "min-replicas-max-lag": 0,
};

export function unmetSafeguards(setup: Setup): UnmetSafeguard[] {
  return (Object.keys(CHECKS) as ParameterName[]).flatMap((name) => {
    const value = setup.conf[name];
    const isAsked = name in PARTLY_MET ? value === PARTLY_MET[name] : isUnmet(name, value);
    const why = isAsked ? CHECKS[name]?.(setup) : undefined;
    return why === undefined ? [] : [{ name, why }];
  });
}

function whyPeersAreUnencrypted({ config, typed }: Setup): string | undefined {
  if (!hasPeers(typed) || config.tls !== "off") return undefined;
  return "only --tls encrypts the traffic between machines. Add that flag, or remove the directive";
}

function whyCiphersDiffer(
  { conf, config }: Setup,
  version: string,
  missing: readonly string[],
): string | undefined {
  const versions = conf["tls-protocols"].map((word) => word.toLowerCase());
  const hasTls = conf["tls-port"] > 0 || config.tls !== "off";
  const isOffered = hasTls && (versions.length === 0 || versions.includes(version));
  if (!isOffered || missing.length === 0) return undefined;
  return `kv cannot turn off ${
    missing.join(" and ")
  }. Add them to the list, or turn that version off with tls-protocols`;
}
