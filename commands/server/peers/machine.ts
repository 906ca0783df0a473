/** One of several machines: its addresses, and its way into the cluster. */

import { addressBeside, listedVotersOf, type Peers } from "./addresses.ts";
import { JavaZooKeeper } from "./ensemble.ts";
import { checkFounding } from "../founding.ts";
import { type Coordination, type Machine, portBeside } from "../machine.ts";
import type { Plan } from "../plan.ts";
import { Directories, parseRing } from "../../directories.ts";
import { refuseTyped, UsageError } from "../../framework/command.ts";
import { realWorld, zookeeper } from "../../servers.ts";
import type { Started } from "../../up/cluster.ts";
import { found } from "../../../core/cluster/founding.ts";
import { pathsBelow } from "../../../core/cluster/registry.ts";
import { SharedSecret } from "../../../core/cluster/shared_secret.ts";
import { readSavedNode } from "../../../core/coordination/embedded.ts";
import { boundHost } from "../../../core/frontend/config/values.ts";
import { DrainedError, MemberFiles } from "../../../core/membership/member_files.ts";
import { Peer } from "../../../core/membership/peer.ts";
import { VOTERS_MIN } from "../../../core/membership/voters.ts";
import { VOTER_ID_MAX } from "../../../core/membership/zookeeper.ts";
import {
  addressEntries,
  isLoopback,
  joinAddress,
  listenAddress,
  splitAddress,
} from "../../../core/platform/address.ts";
import { KvError } from "../../../core/platform/errors.ts";
import type { Disk } from "../../../core/platform/ports.ts";
import { SETTINGS } from "../../../core/platform/settings.ts";

/** @throws KvError, UsageError */
export function peerMachine(plan: Plan): Machine {
  const { config, flags, typed } = plan;
  refuseTyped(
    typed,
    ["addr"],
    (flag) => `${flag} is for a lone server: here all ports follow from --bind and --port`,
  );
  const peers = peersOf(plan);
  const { host, port } = splitAddress(peers.self);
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
    about: `a write needs ${config.minInSync} machines${sentinelHint(plan)}`,
    coordinate: (started) =>
      hasOwnEnsemble(plan) ? joinPeers(plan, peers, started) : joinEnsemble(plan, peers, started),
  };
}

function sentinelHint({ config, sentinelPort }: Plan): string {
  if (sentinelPort === 0) return "";
  const where = sentinelPort === undefined ? "" : `, at port ${sentinelPort}`;
  return `. Clients in Sentinel mode ask any of them for ${config.sentinelName}${where}`;
}

function hasOwnEnsemble({ config }: Plan): boolean {
  return config.zk === SETTINGS.zk.default;
}

function peersOf(plan: Plan): Peers {
  const { conf, flags } = plan;
  const port = conf.port || conf["tls-port"];
  if (port === 0) throw new UsageError("with several machines, port or tls-port must be set");
  const addressOf = (text: string) => listenAddress(text.toLowerCase(), { defaultPort: port });
  const hosts = conf.bind.map((word) => boundHost(word).toLowerCase());
  const advertised = flags.text("advertise");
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
  if (hasOwnEnsemble(plan) && (all.length < VOTERS_MIN || all.length > VOTER_ID_MAX)) {
    throw new UsageError(
      `--peers needs ${VOTERS_MIN} to ${VOTER_ID_MAX} different machines, so that a majority survives one`,
    );
  }
  const { host } = splitAddress(self);
  return { all, self, listenHost: hosts.includes(host) ? host : wildcard ?? hosts[0] ?? host };
}

/** The machines make an ensemble among themselves. */
async function joinPeers(plan: Plan, peers: Peers, started: Started): Promise<Coordination> {
  const { config, directory, credentials } = plan;
  const world = await realWorld(config, "peers", credentials);
  const files = new MemberFiles(world.disk, directory);
  if (files.aloneBy() !== undefined) {
    throw new KvError(
      "refused",
      `${directory} is set to run alone, by kv admin keep-only or recover. Start it once without --peers; after that it can have peers again`,
    );
  }
  const { secrets } = credentials;
  secrets.keepIn(world.disk, directory, files.isMember());
  const loneRing = loneRingOf(plan, world.disk);
  const peer = new Peer({
    world,
    config,
    directory,
    address: addressBeside(peers.self, "node"),
    masterAddress: addressBeside(peers.self, "master"),
    secrets,
    listedVoters: listedVotersOf(peers.all),
    zooKeeper: await JavaZooKeeper.prepare(plan, peers, await realWorld(config, "zookeeper")),
    loneRing: loneRing === undefined ? undefined : parseRing(loneRing),
    checkFounding: () =>
      checkFounding(plan).catch((error) => {
        started.fail(error);
        throw error;
      }),
    failed: started.fail,
    retired: () => started.fail(new DrainedError(directory)),
  });
  started.add(() => peer.stop().finally(() => world.transport.close()));
  await peer.check();
  return { coordinator: peer.coordinator, peer, rotateSecret: (call) => peer.rotateSecret(call) };
}

/** The machines use the operator's ensemble. */
async function joinEnsemble(plan: Plan, peers: Peers, started: Started): Promise<Coordination> {
  const { config, directory, credentials: { secrets, rings } } = plan;
  const world = await realWorld(config, "zookeeper");
  const coordinator = await zookeeper(config, world);
  const files = new MemberFiles(world.disk, directory);
  secrets.keepIn(world.disk, directory, files.isMember());
  const shared = new SharedSecret({ ...world, coordinator, root: config.root, secrets, rings });
  started.add(() => shared.stop());
  void shared.run();
  const coordination = { coordinator, rotateSecret: () => shared.rotate() };
  if (files.isMember()) return coordination;
  await found(coordinator, { ...peers, root: config.root, ring: loneRingOf(plan, world.disk) }, world);
  // A lone server that the cluster refuses, for having other data, can still start alone.
  using directories = await Directories.check(world, config, [`${directory}/node`]);
  await directories.join(coordinator);
  files.save();
  return coordination;
}

/** The ring document that the directory had when it ran alone. */
function loneRingOf({ config, directory }: Plan, disk: Disk): string | undefined {
  const saved = (root: string) =>
    readSavedNode(disk, `${directory}/coordinator`, pathsBelow(root).ring)?.data;
  return saved(config.root) ?? saved(SETTINGS.root.default);
}
