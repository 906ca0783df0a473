/**
 * The steps before a node opens its data directory: all checks that can refuse it, then the migration of an old format.
 * The checks write nothing, and all directories pass them before the first one is migrated.
 */

import { pathsBelow } from "../cluster/registry.ts";
import { readSavedRing } from "../cluster/rings.ts";
import type { Coordinator } from "../coordination/coordinator.ts";
import { checkDiskSpace, Migration } from "../upgrade/directory.ts";
import { untilPossible } from "../upgrade/older_servers.ts";
import { translateRing, withMigratedRing } from "../upgrade/ring.ts";
import { checkMembership, type Identity, readIdentity } from "../node/directory.ts";
import { known } from "../platform/assert.ts";
import type { Config } from "../platform/config.ts";
import { quietly } from "../platform/errors.ts";
import type { World } from "../platform/ports.ts";
import { ringFromJson } from "../ring/document.ts";
import { seemsLost } from "../ring/other_cluster.ts";
import { checkSameSettings, clusterSettingsOf, type Ring } from "../ring/ring.ts";

type Ports = Pick<World, "clock" | "disk" | "log" | "random">;

/** Data directories that passed the checks. Those that await migration stay locked until it is done, or until disposal. */
export class Directories implements Disposable {
  readonly #identities = new Map<string, Identity>();
  readonly #migrations: Migration[] = [];

  private constructor(private readonly ports: Ports, private readonly config: Config) {}

  /**
   * Checks the data directories, and prepares their migrations without writing anything.
   *
   * @throws KvError `refused`, `damaged` or `disk-full`
   */
  static async check(ports: Ports, config: Config, paths: readonly string[]): Promise<Directories> {
    using onError = new DisposableStack();
    const directories = onError.use(new Directories(ports, config));
    for (const path of paths) await directories.#add(path);
    checkDiskSpace(ports.disk, directories.#migrations);
    onError.move();
    return directories;
  }

  /** Whether no node has ever run in any of the directories. */
  get areNew(): boolean {
    return this.#identities.size === 0;
  }

  /** Throws KvError `refused` unless the settings and all directories belong to this ring's cluster. */
  checkRing(ring: Ring, isExempt = (_path: string) => false): void {
    const settings = clusterSettingsOf(this.config);
    for (const [path, identity] of this.#identities) {
      if (!isExempt(path)) checkMembership(identity, path, settings, ring);
    }
    checkSameSettings(settings, ring.settings);
  }

  /**
   * Checks the data directories against the coordinator's ring, and migrates whatever has an old format. That cannot
   * be undone, so it waits for the coordinator, and for the servers of the old release to stop. Without a migration, an
   * unreachable coordinator is no obstacle.
   *
   * @param ifLost what happens if the coordinator seems to have lost a directory's cluster. With "wait", its node may
   * start, and wait for `kv admin accept-ring`
   */
  async join(coordinator: Coordinator, ifLost: "wait" | "refuse" = "refuse"): Promise<void> {
    const { root } = this.config;
    const isMigrating = this.#migrations.length > 0;
    const read = (): Promise<Found | undefined> => readCluster(coordinator, root);
    const found = await (isMigrating ? untilPossible(this.ports, read) : read().catch(() => undefined));
    const mayWait = ifLost === "wait" && !isMigrating;
    if (found !== undefined) this.checkRing(found.ring, (path) => mayWait && this.#seemsLost(path, found));
    if (!isMigrating && !found?.isOld) return;
    const migrating = withMigratedRing(coordinator, root, this.ports.log);
    const session = await untilPossible(this.ports, () => migrating.open());
    await session.close();
    for (const migration of this.#migrations) await migration.run();
    this[Symbol.dispose]();
  }

  [Symbol.dispose](): void {
    for (const migration of this.#migrations.splice(0)) migration[Symbol.dispose]();
  }

  #seemsLost(path: string, { ring, masters }: Found): boolean {
    const { nodeId, clusterId } = known(this.#identities.get(path), "the identity of a directory");
    if (clusterId === ring.clusterId) return false;
    const saved = quietly(() => readSavedRing(this.ports.disk, path));
    return saved !== undefined && saved.clusterId === clusterId && seemsLost(nodeId, saved, ring, masters);
  }

  async #add(path: string): Promise<void> {
    const settings = clusterSettingsOf(this.config);
    const migration = await Migration.prepare(this.ports, path);
    if (migration !== undefined) this.#migrations.push(migration);
    const identity = migration === undefined ? readIdentity(this.ports, path, settings) : migration.identity;
    if (identity === undefined) return;
    checkMembership(identity, path, settings, undefined);
    this.#identities.set(path, identity);
  }
}

/** Parses a ring document of today's form, or of the one that is migrated. Throws KvError `invalid`. */
export function parseRing(text: string): Ring {
  return ringFromJson(translateRing(text) ?? text);
}

/** The cluster that a coordinator has. */
interface Found {
  readonly ring: Ring;
  /** Whether the stored ring has yet to be migrated. */
  readonly isOld: boolean;
  /** The addresses of the registered masters. */
  readonly masters: readonly string[];
}

/**
 * Reads the ring and the masters from the coordinator. Resolves with undefined if the ring is missing or cannot be
 * parsed. The servers report the latter themselves.
 */
async function readCluster(coordinator: Coordinator, root: string): Promise<Found | undefined> {
  const paths = pathsBelow(root);
  const session = await coordinator.open();
  const reads = Promise.all([session.get(paths.ring), session.children(paths.masters).catch(() => [])]);
  const [stored, masters] = await reads.finally(() => session.close());
  if (stored === undefined) return undefined;
  const ring = quietly(() => parseRing(stored.data));
  return ring && { ring, isOld: translateRing(stored.data) !== undefined, masters };
}
