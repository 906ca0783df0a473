/**
 * Keeps the gRPC ports where they were when a machine becomes a standalone server, for `kv redis` and the other
 * machines.
 */

import { connect, createServer, type Socket } from "node:net";
import { portBeside } from "../../platform/server_ports.ts";
import { wildcardFor } from "./addresses.ts";
import type { Plan } from "../server/plan.ts";
import { mayBePlain } from "../transition.ts";
import { boundHost } from "../../frontend/config/values.ts";
import { isLoopback, joinAddress, splitAddress } from "../../platform/address.ts";
import type { Address, Cancel } from "../../platform/ports.ts";
import { isAdmitted } from "../../rpc/listening.ts";
import { bindBriefly, listenError } from "../../rpc/port_trial.ts";
import type { Listening, Machine } from "../../server/machine.ts";

const WILDCARD = /^[0:.]+$/;

/**
 * Returns the addresses that the node and the master had with peers, or a string that says why they cannot be kept: the
 * flags no longer allow them, or the directory is a copy on another machine.
 */
export function formerPorts(plan: Plan, former: Address): Pick<Machine, "node" | "master"> | string {
  const { conf, config, flags } = plan;
  const { host, port } = splitAddress(former);
  const redisPort = conf.port || conf["tls-port"];
  if (portBeside(redisPort, "node") !== port) return "--port has changed";
  const hosts = conf.bind.map((word) => boundHost(word).toLowerCase());
  const listenHost = hosts.includes(host) ? host : wildcardFor(host, hosts);
  if (listenHost === undefined) return `--bind does not name ${host}`;
  const isExposed = !isLoopback(joinAddress({ host: listenHost, port }));
  if (isExposed && mayBePlain(config) && !flags.boolean("insecure")) {
    return "that needs --tls or --insecure";
  }
  const masterPort = portBeside(redisPort, "master");
  const canListen = (host: string, port: number) => listenError(joinAddress({ host, port })) === undefined;
  if (![host, listenHost].every((each) => canListen(each, port) && canListen(each, masterPort))) {
    return "this machine does not have that address, or the port is taken";
  }
  const listening = (port: number) => ({
    address: joinAddress({ host: listenHost, port }),
    advertised: joinAddress({ host, port }),
  });
  return { node: listening(port), master: listening(masterPort) };
}

/** Whether a listener at `other` would be in the way of one at `address`, as under a wildcard or another name. */
function collides(address: Address, other: Address): boolean {
  const own = splitAddress(bindBriefly(address) ?? address);
  const wanted = splitAddress(other);
  return own.port === wanted.port && (WILDCARD.test(own.host) || own.host === wanted.host);
}

/**
 * Forwards connections from a loopback address to the node, since the tools on a standalone server's machine expect it
 * there. It does nothing if the node will listen there itself. Call it before the node listens.
 */
export function forward(from: Address, { address: to }: Listening): Cancel {
  if (splitAddress(from).port === 0 || collides(to, from)) return () => {};
  const sockets = new Set<Socket>();
  const server = createServer((near) => {
    if (!isAdmitted(near, "other")) return;
    const far = connect(splitAddress(to));
    if (!isAdmitted(far, "other")) return void near.destroy();
    for (const [source, target] of [[near, far], [far, near]] as const) {
      sockets.add(source);
      source.on("error", () => target.destroy());
      source.once("close", () => {
        sockets.delete(source);
        target.destroySoon();
      });
      source.setNoDelay().pipe(target);
    }
  });
  server.on("error", () => {}).listen(splitAddress(from));
  return () => {
    server.close();
    for (const socket of sockets) socket.destroy();
  };
}
