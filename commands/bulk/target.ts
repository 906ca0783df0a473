/** The cluster that receives the keys of an import or a restore, under `--prefix` and in `--db`. */

import { ExtraKeys } from "./extra_keys.ts";
import { destinationFor, type LoadOptions } from "./options.ts";
import type { Destination } from "../../core/bulk/destination.ts";
import type { Entry } from "../../core/bulk/entry.ts";
import { clusterLimits } from "../../core/bulk/limits.ts";
import type { Scope } from "../../core/bulk/listing.ts";
import { Admission } from "../../core/bulk/load.ts";
import type { SourceKey } from "../../core/bulk/source.ts";
import type { Client } from "../../core/client/api.ts";
import { isDatabase } from "../../core/platform/spaces.ts";

export class Target implements Disposable {
  readonly admission: Admission;

  private constructor(
    readonly to: Destination,
    readonly extraKeys: ExtraKeys,
    private readonly scope: Scope,
  ) {
    this.admission = new Admission(to, scope);
  }

  /**
   * Prepares the cluster for a load.
   *
   * @param scope where the keys are put
   * @param covered the part of the cluster that the source stands for
   */
  static async open(options: LoadOptions, client: Client, scope: Scope, covered = scope): Promise<Target> {
    const to = await destinationFor(options.timeoutMs, client, await clusterLimits(client));
    return new Target(to, await ExtraKeys.begin(options, to, covered), scope);
  }

  /**
   * Yields the entries to put. `reject` is called for each key that cannot be stored, and may throw. What the cluster
   * has under such a key stays, even with --replace.
   */
  async *entries(
    groups: AsyncIterable<readonly SourceKey[]>,
    reject: (key: SourceKey, obstacle: string) => void,
  ): AsyncGenerator<Entry[]> {
    const skip = (found: SourceKey, obstacle: string) => {
      reject(found, obstacle);
      const place = this.#placeOf(found);
      if (isDatabase(place.space)) this.extraKeys.exclude(place);
    };
    for await (const keys of this.admission.admit(groups, skip)) {
      const entries: Entry[] = [];
      for (const found of keys) {
        const { value, part, expiresMs } = found;
        if (value === undefined) {
          skip(found, "its value could not be read");
          continue;
        }
        const place = this.#placeOf(found);
        if (part?.isLast ?? true) this.extraKeys.exclude(place);
        entries.push({ space: place.space, key: place.key, value, part, expiresMs });
      }
      yield entries;
    }
  }

  [Symbol.dispose](): void {
    this.extraKeys[Symbol.dispose]();
  }

  #placeOf({ space = 0, key }: SourceKey) {
    const { prefix, db = space } = this.scope;
    return { space: db, key: prefix.length === 0 ? key : Buffer.concat([prefix, key]) };
  }
}
