/**
 * The features that older releases do not understand, and the ring level that each waits for. A change to messages,
 * files or the ring is used only once the ring has reached its level. That makes rolling upgrades possible.
 */

/** The lowest ring level at which servers run. A stored ring below it is raised at a start. */
export const OLDEST_LEVEL = 9;
/** The highest ring level that this version supports. */
export const LEVEL = 10;
/** The level that a cluster reaches by itself, once all its nodes support it. */
export const AUTOMATIC_LEVEL = 10;

/** Each feature's level, and the release that brought it. Rings store their level, so a released row never changes. */
export const FEATURES = {
  /** A ring may have `versionsAbove`, and a log may skip LSNs. */
  lsnSkips: { level: 2, release: "0.2" },

  /** After a restore, a log may skip ahead by multiples of `SKIP_STEP` LSNs, not only of `SKIPPED_LSNS`. */
  fineLsnSkips: { level: 3, release: "0.3" },
  /**
   * A log may have `Many` records, which transactions and Redis commands need. An older node would acknowledge such a
   * record and ignore it.
   */
  transactions: { level: 3, release: "0.3" },

  /** A cluster may have large values, large commands, the empty key, TTLs on hash fields, and eviction. */
  largeValues: { level: 4, release: "0.4" },
  /** A slot may read another slot's committed keys without having them delegated to it (a peek). */
  peeks: { level: 4, release: "0.4" },
  /** Users may have ACL rules, and nodes enforce rights without TLS too. */
  aclRules: { level: 4, release: "0.4" },

  /** The ring has the passwords of `kv server`, and machines have a secret of their own. */
  passwords: { level: 5, release: "0.5" },
  /** A ring remembers the `maxmemory` that kv has raised. */
  raisedMaxmemory: { level: 5, release: "0.5" },
  /** The eviction policy may be `allkeys-lrm` or `volatile-lrm`. An older node would evict nothing. */
  lrmPolicies: { level: 5, release: "0.5" },
  /** A node invalidates a tracked key that it has no room for, and does not break the stream. */
  largeTracking: { level: 5, release: "0.5" },
  /**
   * All owners give a backup the expiry times as they are stored, together with the readings of the slots' clocks.
   */
  storedTimes: { level: 5, release: "0.5" },
  /** Each epoch has a random ID, and a slot keeps the history of its epochs. */
  termHistory: { level: 5, release: "0.5" },
  /**
   * The owner of a single-slot cluster reports the cuts for a backup within the backup's watch, and holds off no
   * writes for them.
   */
  streamCuts: { level: 5, release: "0.5" },
  /**
   * A Redis stream may have producer IDs and entries that XNACK has released, and a consumer group may have an index
   * by delivery time.
   */
  streamExtensions: { level: 5, release: "0.5" },
  /** Keys and elements may be longer than `EARLY_KEY_BYTES_MAX` and `EARLY_ELEMENT_BYTES_MAX`. */
  longKeys: { level: 5, release: "0.5" },
  /** The ring may mark members as unfit. */
  unfitMembers: { level: 5, release: "0.5" },
  /** The ring may have `departed` and `lastMember`. */
  departures: { level: 5, release: "0.5" },
  /** Nodes can pause their search for expired keys. */
  expiryPause: { level: 5, release: "0.5" },
  /** A front end may send several commands of a pipeline as one unit. */
  bundles: { level: 5, release: "0.5" },
  /**
   * A backup's cut has an extra step: all owners record their log positions before any of them takes writes again.
   */
  notedCuts: { level: 5, release: "0.5" },

  /**
   * The ring remembers removed users and revoked passwords, and which lines it has taken from the machines'
   * configuration files.
   */
  loginHistory: { level: 6, release: "0.6" },
  /** A backup gets the deadlines of hash fields as they are stored, too. */
  storedDeadlines: { level: 6, release: "0.6" },
  /** Every node records the flushes that it runs, so they need no mark in the archive. */
  flushRecords: { level: 6, release: "0.6" },
  /** The cursors of scans fit a signed 32-bit integer. */
  shortCursors: { level: 6, release: "0.6" },
  /**
   * A flush writes one row, a floor, that hides all older keys of the database, instead of deleting each key by name.
   */
  floors: { level: 6, release: "0.6" },

  /** The ring says when commands have changed logins and `maxmemory`, and what they have revoked. */
  changeTimes: { level: 7, release: "0.7" },
  /** The ring may mark a member as unfit because its memory is full. */
  fullMemoryMarks: { level: 7, release: "0.7" },
  /** The ring says for which data node a standby stands in. */
  standInAddresses: { level: 7, release: "0.7" },
  /**
   * An FCALL carries a stamp that identifies the version of the function libraries, and the slot's owner checks that
   * the code is current.
   */
  libraryStamps: { level: 7, release: "0.7" },
  /** Rows may lie in the databases from 16 up, and have the types of Redis' modules, such as JSON. */
  wideTags: { level: 7, release: "0.7" },
  /** Nodes keep search indexes. */
  search: { level: 7, release: "0.7" },
  /** The ring records the drain of any node. Without this, a live node that is no voter drains itself. */
  storedDrains: { level: 7, release: "0.7" },
  /**
   * A front end of `kv server` adds a voucher to a client's token: a proof that its Redis port has admitted the
   * client. So the gRPC port can refuse a token that comes without one.
   */
  vouchers: { level: 7, release: "0.7" },
  /** The ring names the former primary. */
  formerPrimary: { level: 7, release: "0.7" },
  /** An export can seal the cluster. An older owner would go on taking writes. */
  finalExport: { level: 7, release: "0.7" },
  /**
   * Slots may be ranges of hash slots. Such a cluster is founded at this level or above, and older servers and
   * clients refuse its ring.
   */
  shards: { level: 7, release: "0.7" },

  /** The ring may mark a member as unfit because of a slow CPU or a slow link. */
  stragglerMarks: { level: 8, release: "0.8" },
  /** Placement evens out the replicas of nodes that share a zone. */
  evenReplicas: { level: 8, release: "0.8" },
  /** The cluster may follow a Redis Cluster: all servers wait for its last writes before they end that. */
  clusterFollowing: { level: 8, release: "0.8" },
  /** A field of a search index may be named like an option of the field before it. */
  optionLikeFields: { level: 8, release: "0.8" },
  /** Searches have cursors, and indexes have options such as FILTER and LANGUAGE. */
  searchOptions: { level: 8, release: "0.8" },
  /** A search loads the documents of its page in a round of their own. */
  pageLoads: { level: 8, release: "0.8" },
  /** A front end may ask the owners for the tags of a field, for FT.TAGVALS. */
  tagValues: { level: 8, release: "0.8" },
  /** The ring says whether a final export has finished. */
  finishedExport: { level: 8, release: "0.8" },

  /** An export can suspend `maxmemory`. An older owner would go on evicting. */
  maxmemorySuspension: { level: 9, release: "0.9" },
  /** A ring may record how far the cluster has turned TLS on. */
  tlsStages: { level: 9, release: "0.9" },
  /** Followers may hold read leases. An older successor would not wait for them after a hand-over. */
  readLeases: { level: 9, release: "0.9" },
} as const satisfies Record<string, { readonly level: number; readonly release: string }>;

/** The name of a row of {@link FEATURES}. */
export type Feature = keyof typeof FEATURES;

/** For each feature, whether a ring supports it. */
export type Features = { readonly [Name in Feature]: boolean };

/** The part of a ring that decides its features. */
export interface RingLevel {
  readonly level: number;
}

/**
 * Stands for a missing ring where a feature must stay off until all servers are known to have it. That is right for
 * whatever is written or sent.
 */
export const ASSUME_OLDEST: RingLevel = { level: 0 };

/**
 * Stands for a missing ring where a feature must count as on. That is right for a check of credentials, which a lower
 * level relaxes, and for a refusal that the slot's owner makes in any case.
 */
export const ASSUME_NEWEST: RingLevel = { level: LEVEL };

/**
 * Whether all servers of the ring understand the feature. No answer is safe for every caller that has no ring yet, so
 * each states its own: {@link ASSUME_OLDEST} or {@link ASSUME_NEWEST}.
 */
export function supports(ring: RingLevel, feature: Feature): boolean {
  return ring.level >= FEATURES[feature].level;
}

const FEATURES_BY_LEVEL: readonly Features[] = Array.from({ length: LEVEL + 1 }, (_, level) => {
  const names = Object.keys(FEATURES) as Feature[];
  // The copy has a fixed shape in V8, while the result of `fromEntries` may be a hash table.
  return { ...Object.fromEntries(names.map((name) => [name, supports({ level }, name)])) } as Features;
});

/**
 * The answers of {@link supports} for all features, computed in advance. Code that runs for each command reads a field
 * of this, which needs no lookup by name. A client may see the ring of a later release, which has all features.
 */
export function featuresOf({ level }: RingLevel): Features {
  return FEATURES_BY_LEVEL[Math.min(level, LEVEL)]!;
}

/** The features of a cluster that has finished its upgrade. */
export const ALL_FEATURES = featuresOf(ASSUME_NEWEST);
