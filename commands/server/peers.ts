/** One of several machines: its addresses, and its way into the cluster. */

import { JAVA_BYTES } from "../../core/platform/memory/sizes.ts";
import { addressBeside, listedVotersOf, type Peers, wildcardFor } from "../../core/host/peers/addresses.ts";
import { JavaZooKeeper } from "../../core/host/peers/ensemble.ts";
import { memoryWarning } from "../../core/host/peers/memory.ts";
import { checkFounding } from "./founding.ts";
import { portBeside } from "../../core/platform/server_ports.ts";
import { ownPod } from "../../core/host/server/pod.ts";
import { helmUpgrade } from "../../core/health/pods.ts";
import type { ServerContext } from "./context.ts";
import type { Coordination, Machine } from "../../core/server/machine.ts";
import type { Started } from "../../core/server/started.ts";
import { refuseTyped, UsageError } from "../framework/command.ts";
import { mayBePlain, unprotectedAdvice } from "../../core/host/transition.ts";
import { realWorld, sharedZookeeper } from "../../core/host/world.ts";
import { boundHost } from "../../core/frontend/config/values.ts";
import { VOTERS_MIN } from "../../core/membership/voters.ts";
import { VOTER_ID_MAX } from "../../core/membership/zookeeper.ts";
import {
  addressEntries,
  isLoopback,
  joinAddress,
  listenAddress,
  splitAddress,
} from "../../core/platform/address.ts";
import { KvError } from "../../core/platform/errors.ts";
import { containerBytes } from "../../core/platform/memory/container.ts";
import { leaveRoomForChild } from "../../core/platform/memory/system.ts";
import { SETTINGS } from "../../core/platform/settings.ts";
import { joinEnsemble, joinPeers } from "../../core/server/joining.ts";

/**
 * Returns the ports and the coordinator of a server with peers.
 *
 * @throws KvError or UsageError if the flags are wrong, or would leave the traffic between machines unprotected
 */
export function peerMachine(plan: ServerContext): Machine {
  const { config, flags, typed } = plan;
  refuseTyped(
    typed,
    ["addr"],
    (flag) => `${flag} is for a standalone server: here all ports follow from --bind and --port`,
  );
  const peers = peersOf(plan);
  const { host, port } = splitAddress(peers.self);
  const exposed = [...peers.all, joinAddress({ host: peers.listenHost, port })].find((each) =>
    !isLoopback(each)
  );
  if (exposed !== undefined && mayBePlain(config) && !flags.boolean("insecure")) {
    throw new KvError(
      "refused",
      `${exposed} is on a network, and connections between machines need TLS. ` +
        unprotectedAdvice(config, "do without by"),
    );
  }
  if (hasOwnEnsemble(plan)) leaveRoomForJava(plan);
  const listening = (kind: "node" | "master") => ({
    address: joinAddress({ host: peers.listenHost, port: portBeside(port, kind) }),
    advertised: joinAddress({ host, port: 0 }),
  });
  return {
    isAlone: false,
    node: listening("node"),
    master: listening("master"),
    about: `a write needs ${config.minInSync} machines${sentinelHint(plan)}`,
    coordinate: (started) =>
      hasOwnEnsemble(plan) ? joinOwnEnsemble(plan, peers, started) : joinGivenEnsemble(plan, peers, started),
  };
}

function leaveRoomForJava({ config, io }: ServerContext): void {
  leaveRoomForChild(JAVA_BYTES);
  const warning = memoryWarning(containerBytes(), config.memoryBytesMax);
  if (warning !== undefined) io.err(warning);
}

function sentinelHint({ config, sentinelPort }: ServerContext): string {
  if (sentinelPort === 0) return "";
  const where = sentinelPort === undefined ? "" : `, at port ${sentinelPort}`;
  return `. Clients in Sentinel mode ask any of them for ${config.sentinelName}${where}`;
}

function hasOwnEnsemble({ config }: ServerContext): boolean {
  return config.zk === SETTINGS.zk.default;
}

/** Returns the Redis addresses of all machines, and of this one. Throws UsageError if the flags are wrong. */
export function peersOf(plan: ServerContext): Peers {
  const { conf, flags } = plan;
  const port = conf.port || conf["tls-port"];
  if (port === 0) throw new UsageError("with several machines, port or tls-port must be set");
  const addressOf = (text: string) => listenAddress(text.toLowerCase(), { defaultPort: port });
  const hosts = conf.bind.map((word) => boundHost(word).toLowerCase());
  const advertised = flags.text("advertise");
  const own = advertised === undefined
    ? hosts.filter((host) => !/^[0:.]+$/.test(host)).map((host) => joinAddress({ host, port }))
    : [addressOf(advertised)];
  const all = [...new Set(addressEntries(flags.text("peers") ?? own[0] ?? "").map(addressOf))];
  const self = own.find((address) => all.includes(address));
  const pod = ownPod();
  if (self === undefined && pod !== undefined) {
    const what = `the pod ${pod.name} is not among the ${all.length} of --peers`;
    throw new UsageError(
      `${what}. Add pods not with kubectl scale, but with ${helmUpgrade(pod, "replicas=N")}`,
    );
  }
  if (self === undefined) {
    throw new UsageError(
      `which of the machines is this one? Give --bind or --advertise its host, as --peers has it with port ${port}`,
    );
  }
  if (hasOwnEnsemble(plan) && (all.length < VOTERS_MIN || all.length > VOTER_ID_MAX)) {
    throw new UsageError(
      `--peers needs ${VOTERS_MIN} to ${VOTER_ID_MAX} different machines, so that a majority survives one`,
    );
  }
  const { host } = splitAddress(self);
  return {
    all,
    self,
    listenHost: hosts.includes(host) ? host : wildcardFor(host, hosts) ?? hosts[0] ?? host,
  };
}

async function joinOwnEnsemble(plan: ServerContext, peers: Peers, started: Started): Promise<Coordination> {
  const { config, directory, credentials } = plan;
  const world = await realWorld(config, "peers", credentials);
  started.add(() => Promise.resolve(world.transport.close()));
  return await joinPeers({
    world,
    config,
    directory,
    credentials,
    address: addressBeside(peers.self, "node"),
    masterAddress: addressBeside(peers.self, "master"),
    listedVoters: listedVotersOf(peers.all),
    prepareZooKeeper: async () => JavaZooKeeper.prepare(plan, peers, await realWorld(config, "zookeeper")),
    checkFounding: () => checkFounding(plan),
  }, started);
}

async function joinGivenEnsemble(plan: ServerContext, peers: Peers, started: Started): Promise<Coordination> {
  const { config, directory, credentials } = plan;
  const world = await realWorld(config, "zookeeper", credentials);
  started.add(() => Promise.resolve(world.transport.close()));
  const save = () => credentials.secrets.save(world.disk, directory);
  const shared = await sharedZookeeper(config, world, { credentials, isNode: true, save });
  return await joinEnsemble({ world, config, directory, credentials, ...shared, peers }, started);
}
