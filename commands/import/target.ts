/** The cluster that receives the keys of an import, under `--prefix` and in `--db`. */

import type { SourceKey } from "./source.ts";
import { ExtraKeys } from "../bulk/extra_keys.ts";
import { destinationFor } from "../bulk/options.ts";
import type { Context } from "../framework/command.ts";
import { ITEM_WORDS_MAX } from "../../core/keyspace/serial/parts.ts";
import type { Destination } from "../../core/bulk/destination.ts";
import { type Entry, NO_VALUE, sizesOf } from "../../core/bulk/entry.ts";
import { clusterLimits, limitViolation } from "../../core/bulk/limits.ts";
import type { Scope } from "../../core/bulk/listing.ts";
import { DATABASES } from "../../core/keyspace/rows.ts";
import { bytesOf } from "../../core/platform/escapes.ts";

export class Target implements Disposable {
  private constructor(
    readonly to: Destination,
    readonly extraKeys: ExtraKeys,
    private readonly scope: Scope,
  ) {}

  /** @param db the database of all keys; undefined: each keeps its own */
  static async connect(context: Context, db: number | undefined): Promise<Target> {
    const [client, scope] = [await context.connect(), {
      prefix: bytesOf(context.flags.text("prefix") ?? ""),
      db,
    }];
    const to = await destinationFor(context, client, await clusterLimits(client, scope.prefix));
    return new Target(to, await ExtraKeys.begin(context, to, scope), scope);
  }

  /** Why the key cannot be stored; undefined if it can. */
  obstacle({ space = 0, key, valueBytes, part, expiresMs, obstacle }: SourceKey): string | undefined {
    if (obstacle !== undefined) return obstacle;
    const { to, scope: { prefix, db = space } } = this;
    if (db >= DATABASES) {
      const advice = `Import this one by itself, with /${db} in the URL and --db`;
      return `kv has databases 0 to ${DATABASES - 1}. ${advice}`;
    }
    if (!to.hasTypes && (db !== 0 || part !== undefined)) {
      const what = part === undefined ? "lies outside database 0" : `is a ${part.type}`;
      return `it ${what}, which older servers cannot store: upgrade all servers first`;
    }
    if (part?.items.some(({ words }) => words.length > ITEM_WORDS_MAX)) {
      return `an entry has over ${ITEM_WORDS_MAX / 2} fields`;
    }
    const sizes = part === undefined ? { valueBytes } : sizesOf({ key, value: NO_VALUE, part });
    const ttlMs = expiresMs && expiresMs - to.clock.wallMs();
    return limitViolation(to, { ...sizes, keyBytes: prefix.length + key.length, ttlMs });
  }

  /** Returns the entry to put. */
  take(entry: Entry): Entry {
    const [{ space, key }, { value, part, expiresMs }] = [this.#placeOf(entry), entry];
    if (part?.isLast ?? true) this.extraKeys.exclude({ space, key });
    return { space, key, value, part, expiresMs };
  }

  /** What the cluster has under this key stays, also with --replace. */
  skip(found: Pick<Entry, "space" | "key">): void {
    const place = this.#placeOf(found);
    if (place.space < DATABASES) this.extraKeys.exclude(place);
  }

  [Symbol.dispose](): void {
    this.extraKeys[Symbol.dispose]();
  }

  #placeOf({ space = 0, key }: Pick<Entry, "space" | "key">) {
    const { prefix, db = space } = this.scope;
    return { space: db, key: prefix.length === 0 ? key : Buffer.concat([prefix, key]) };
  }
}
