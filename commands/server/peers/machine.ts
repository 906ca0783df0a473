/** One of several machines: its addresses, and its way into the cluster. */

import { existsSync } from "node:fs";
import { type Peers, startZooKeeper } from "./ensemble.ts";
import { type Machine, MEMBER_MARKER, portBeside } from "../machine.ts";
import type { Plan } from "../plan.ts";
import { Directories } from "../../directories.ts";
import { refuseTyped, UsageError } from "../../framework/command.ts";
import { realWorld, zookeeper } from "../../servers.ts";
import type { Started } from "../../up/cluster.ts";
import { found } from "../../../core/cluster/founding.ts";
import { pathsBelow } from "../../../core/cluster/registry.ts";
import type { Coordinator } from "../../../core/coordination/coordinator.ts";
import { readSavedNode } from "../../../core/coordination/embedded.ts";
import { boundHost } from "../../../core/frontend/config/values.ts";
import {
  addressEntries,
  isLoopback,
  joinAddress,
  listenAddress,
  splitAddress,
} from "../../../core/platform/address.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { replaceFileNow } from "../../../core/platform/replace_file.ts";
import { SETTINGS } from "../../../core/platform/settings.ts";

const MACHINES_MIN = 3, MACHINES_MAX = 99;

/** @throws KvError, UsageError */
export function peerMachine(plan: Plan): Machine {
  const { config, flags, typed } = plan;
  refuseTyped(
    typed,
    ["addr"],
    (flag) => `${flag} is for a lone server: here all ports follow from --bind and --port`,
  );
  const peers = peersOf(plan), { host, port } = splitAddress(peers.self);
  const exposed = [...peers.all, joinAddress({ host: peers.listenHost, port })].find((each) =>
    !isLoopback(each)
  );
  if (exposed !== undefined && config.tls === "off" && !flags.boolean("insecure")) {
    throw new KvError(
      "refused",
      `${exposed} is on a network, and connections between machines need TLS. ` +
        "Create certificates with kv cert and pass their directory to --tls, or do without by --insecure",
    );
  }
  const listening = (kind: "node" | "master") => ({
    address: joinAddress({ host: peers.listenHost, port: portBeside(port, kind) }),
    advertised: joinAddress({ host, port: 0 }),
  });
  return {
    isAlone: false,
    node: listening("node"),
    master: listening("master"),
    about:
      `a write needs ${config.minInSync} machines. Clients in Sentinel mode ask any of them for ${config.sentinelName}`,
    coordinate: (started) => coordinate(plan, peers, started),
  };
}

function hasOwnEnsemble({ config }: Plan): boolean {
  return config.zk === SETTINGS.zk.default;
}

function peersOf(plan: Plan): Peers {
  const { conf, flags } = plan, port = conf.port || conf["tls-port"];
  if (port === 0) throw new UsageError("with several machines, port or tls-port must be set");
  const addressOf = (text: string) => listenAddress(text.toLowerCase(), { defaultPort: port });
  const [hosts, advertised] = [
    conf.bind.map((word) => boundHost(word).toLowerCase()),
    flags.text("advertise"),
  ];
  const wildcard = hosts.find((host) => /^[0:.]+$/.test(host));
  const own = advertised === undefined
    ? hosts.filter((host) => !/^[0:.]+$/.test(host)).map((host) => joinAddress({ host, port }))
    : [addressOf(advertised)];
  const all = [...new Set(addressEntries(flags.text("peers") ?? own[0] ?? "").map(addressOf))];
  const self = own.find((address) => all.includes(address));
  if (self === undefined) {
    throw new UsageError(
      `which of the machines is this one? Give --bind or --advertise its host, as --peers has it with port ${port}`,
    );
  }
  if (hasOwnEnsemble(plan) && (all.length < MACHINES_MIN || all.length > MACHINES_MAX)) {
    throw new UsageError(
      `--peers needs ${MACHINES_MIN} to ${MACHINES_MAX} different machines, so that a majority survives one`,
    );
  }
  const { host } = splitAddress(self);
  return { all, self, listenHost: hosts.includes(host) ? host : wildcard ?? hosts[0] ?? host };
}

async function coordinate(plan: Plan, peers: Peers, started: Started): Promise<Coordinator> {
  const { config, config: { root }, directory } = plan, world = await realWorld(config, "zookeeper");
  const own = hasOwnEnsemble(plan) ? await startZooKeeper(plan, peers, world, started) : undefined;
  const coordinator = await zookeeper(
    own === undefined ? config : { ...config, zk: [own.address] },
    world,
    own?.login,
  );
  if (existsSync(`${directory}/${MEMBER_MARKER}`)) return coordinator;
  const saved = (root: string) =>
    readSavedNode(world.disk, `${directory}/coordinator`, pathsBelow(root).ring)?.data;
  await found(coordinator, { ...peers, root, ring: saved(root) ?? saved(SETTINGS.root.default) }, world);
  // A lone server that the cluster refuses, for having other data, can still start alone.
  using directories = await Directories.check(world, config, [`${directory}/node`]);
  await directories.join(coordinator);
  replaceFileNow(world.disk, directory, MEMBER_MARKER, new Uint8Array());
  return coordinator;
}
