/** How one of several machines gets its coordinator: from an ensemble of the peers, or from the operator's. */

import { Directories, parseRing } from "./directories.ts";
import type { Coordination } from "./machine.ts";
import type { Started } from "./started.ts";
import type { Credentials } from "../cluster/credentials.ts";
import { found } from "../cluster/founding.ts";
import { pathsBelow } from "../cluster/registry.ts";
import type { SharedSecret } from "../cluster/shared_secret.ts";
import type { Coordinator } from "../coordination/coordinator.ts";
import { readSavedNode } from "../coordination/embedded.ts";
import type { PeerOptions } from "../membership/local_state.ts";
import { DrainedError, MemberFiles } from "../membership/member_files.ts";
import { Peer } from "../membership/peer.ts";
import type { Config } from "../platform/config.ts";
import { KvError } from "../platform/errors.ts";
import type { Address } from "../platform/ports.ts";
import { SETTINGS } from "../platform/settings.ts";
import type { TlsWorld } from "../tls/transition.ts";
import { refuseOlderServers, untilPossible } from "../upgrade/older_servers.ts";

interface JoinOptions {
  readonly world: TlsWorld;
  readonly config: Config;
  readonly directory: string;
  readonly credentials: Credentials;
}

export interface PeersOptions
  extends
    JoinOptions,
    Omit<PeerOptions, "credentials" | "zooKeeper" | "secrets" | "standaloneRing" | "failed" | "retired"> {
  readonly prepareZooKeeper: () => Promise<PeerOptions["zooKeeper"]>;
}

export interface EnsembleOptions extends JoinOptions {
  readonly coordinator: Coordinator;
  readonly sharedSecret: SharedSecret;
  /** The Redis addresses of all machines, and of this one. */
  readonly peers: { readonly all: readonly Address[]; readonly self: Address };
}

/** Gets the coordinator from the ZooKeeper ensemble that the machines of `--peers` form among themselves. */
export async function joinPeers(options: PeersOptions, started: Started): Promise<Coordination> {
  const { world, directory, credentials: { secrets }, checkFounding } = options;
  const files = new MemberFiles(world.disk, directory);
  if (files.aloneBy() !== undefined) {
    throw new KvError(
      "refused",
      `${directory} is set to run alone, by kv admin keep-only or recover. Start it once without --peers; after that it can have peers again`,
    );
  }
  secrets.keepIn(world.disk, directory, files.isMember());
  const standaloneRing = standaloneRingOf(options);
  const peer = new Peer({
    ...options,
    secrets,
    zooKeeper: await options.prepareZooKeeper(),
    standaloneRing: standaloneRing === undefined ? undefined : parseRing(standaloneRing),
    checkFounding: async () =>
      await checkFounding?.().catch((error) => {
        started.fail(error);
        throw error;
      }),
    failed: started.fail,
    retired: () => started.fail(new DrainedError(directory)),
  });
  started.add(() => peer.stop(started.gracefulStop));
  const listed = options.listedVoters.map(({ address }) => address);
  await Promise.all([peer.check(), untilPossible(world, () => refuseOlderServers(world.transport, listed))]);
  return { coordinator: peer.coordinator, peer, rotateSecret: (...args) => peer.rotateSecret(...args) };
}

/** Joins a cluster whose machines use the operator's ZooKeeper ensemble. */
export async function joinEnsemble(options: EnsembleOptions, started: Started): Promise<Coordination> {
  const { world, config, directory, credentials: { secrets }, coordinator, sharedSecret, peers } = options;
  const files = new MemberFiles(world.disk, directory);
  // Otherwise the file is a leftover of an earlier cluster.
  if (files.isMember()) secrets.load(world.disk, directory);
  started.add(() => sharedSecret.stop());
  sharedSecret.start();
  const coordination = { coordinator, sharedSecret, rotateSecret: () => sharedSecret.rotate() };
  if (files.isMember()) return coordination;
  await found(coordinator, { ...peers, root: config.root, ring: standaloneRingOf(options) }, world);
  // A standalone server that the cluster refuses, for having other data, can still start alone.
  using directories = await Directories.check(world, config, [`${directory}/node`]);
  await directories.join(coordinator);
  files.save();
  return coordination;
}

/** The ring document that the directory had when it ran alone. */
function standaloneRingOf({ world, config, directory }: JoinOptions): string | undefined {
  const saved = (root: string) =>
    readSavedNode(world.disk, `${directory}/coordinator`, pathsBelow(root).ring)?.data;
  return saved(config.root) ?? saved(SETTINGS.root.default);
}
