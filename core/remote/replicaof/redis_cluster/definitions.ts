/**
 * The function libraries and search indexes of a followed Redis Cluster. There each master has its own, and sends each
 * change at its own time. kv has one set for all shards.
 */

import type { Checkpoints } from "./checkpoints.ts";
import type { SourceNodes } from "../ports.ts";
import { librariesCall, type Snapshot } from "../snapshot.ts";
import { addressOf, type HostPort } from "../../endpoint.ts";
import { libraryNameOf } from "../../../bulk/definitions.ts";
import { creatingCalls, presentIndexes } from "../../../bulk/indexes.ts";
import { encodeCatalog } from "../../../keyspace/redis/search/catalog.ts";
import { excerpt } from "../../../platform/text.ts";
import { ReplyError } from "../../../router/calls.ts";
import { isOutage, type Replayer } from "../../../router/replay.ts";

export class Definitions {
  /** Whether a master may have changed its definitions since {@link reconcile} last began. */
  isStale = true;
  readonly #warned = new Set<string>();

  constructor(
    private readonly replayer: Replayer,
    private readonly checkpoints: Checkpoints,
    private readonly nodes: SourceNodes,
    private readonly warn: (text: string) => void,
  ) {}

  /** Creates the indexes of the first master's snapshot. Those that kv has in the same form are not built again. */
  async takeIndexes({ indexes }: Snapshot): Promise<void> {
    const present = new Set(
      (await presentIndexes(this.replayer.parts.client)).map((index) => encodeCatalog([index])),
    );
    for (const index of indexes.filter((index) => !present.has(encodeCatalog([index])))) {
      const calls = [["ft.dropindex", index.name], ...creatingCalls(index)];
      for (const text of await this.replayer.write(0, calls)) this.warn(text);
    }
  }

  /** Gives kv the libraries that any master has now, and drops the indexes that none has. */
  async reconcile(masters: readonly HostPort[]): Promise<void> {
    if (!this.isStale) return;
    this.isStale = false;
    try {
      await this.#reconcileLibraries(masters);
      await this.#reconcileIndexes(masters);
    } catch (error) {
      this.isStale = true;
      throw error;
    }
  }

  async #reconcileLibraries(masters: readonly HostPort[]): Promise<void> {
    const lists = await Promise.all(masters.map((master) => this.nodes.librariesOf(master, this.#warnOnce)));
    const codes: string[] = [];
    for (const [name, versions] of Map.groupBy(new Set(lists.flat()), libraryNameOf)) {
      codes.push(versions[0]!);
      if (versions.length === 1) continue;
      const chosen = addressOf(masters[lists.findIndex((list) => list.includes(versions[0]!))]!);
      this.#warnOnce(
        `while the masters differ in the function library ${excerpt(name)}, kv has that of ${chosen}`,
      );
    }
    try {
      await this.checkpoints.write([librariesCall(codes)]);
    } catch (error) {
      if (!(error instanceof ReplyError) || isOutage(error)) throw error;
      // Libraries of different masters may have a function of the same name.
      await this.checkpoints.write([librariesCall(lists[0]!)]);
      this.#warnOnce(
        `the function libraries that ${addressOf(masters[0]!)} lacks are left out: ${error.message}`,
      );
    }
  }

  async #reconcileIndexes(masters: readonly HostPort[]): Promise<void> {
    const present = (await presentIndexes(this.replayer.parts.client)).map(({ name }) => name);
    const lists = await Promise.all(masters.map((master) => this.nodes.indexNamesOf(master)));
    // A link may just have created an index again.
    if (this.isStale) return;
    if (!lists.every((list) => list !== undefined)) {
      if (present.length > 0) {
        this.#warnOnce("FT._LIST is refused: kv may keep search indexes that the source drops");
      }
      return;
    }
    const listed = new Set(lists.flat());
    for (const name of listed.difference(new Set([...present, ...lists[0]!]))) {
      this.#warnOnce(
        `the search index ${excerpt(name)} is left out until ${addressOf(masters[0]!)} has it too`,
      );
    }
    const drops = present.filter((name) => !listed.has(name)).map((name) => ["ft.dropindex", name]);
    if (drops.length > 0) await this.checkpoints.write(drops);
  }

  readonly #warnOnce = (text: string): void => {
    if (!this.#warned.has(text)) this.warn(text);
    this.#warned.add(text);
  };
}
