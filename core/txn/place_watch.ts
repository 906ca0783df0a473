/** Keeps a long unit of a closed connection from overwriting what was written after the close. */

import { decodeRowName, isKeySpace, type RowName, Space } from "../keyspace/rows.ts";
import { readBinary } from "../platform/bytes.ts";
import { TextSet } from "../platform/text_map.ts";
import type { Batch, KeptPlace, RunnableUnit } from "./batch.ts";
import { Outbox } from "../../proto/gen/kv/v1/txn.ts";

/** Follows the placeholder of a long unit's connection, which may begin and end while that unit runs. */
export class PlaceWatch {
  readonly #unit: RunnableUnit;
  /** The placeholder, once {@link follow} has found one. The batch no longer finds one that has ended. */
  #placeholder: KeptPlace | undefined;
  #declared: TextSet | undefined;

  constructor(private readonly batch: Batch) {
    this.#unit = batch.units[0]!;
    this.#placeholder = this.#unit.place?.placeholder;
  }

  /** Looks for a placeholder that has begun meanwhile. Call it at each poll of the batch. */
  follow(): void {
    if (this.batch.kind === "write") this.#placeholder ??= this.batch.placeholderOf?.(this.#unit.connection);
  }

  /** Whether the unit must touch no further key, since a later write may have changed it. */
  get hasLostPlace(): boolean {
    return this.#placeholder?.isLost ?? this.#unit.place !== undefined;
  }

  /**
   * Whether a large unit may stage this part of its effects on a slot. A script may not if it writes a key that it does
   * not declare, and that may be newer than the close. Its connection then loses its place.
   */
  admits(slot: number, part: Uint8Array): boolean {
    const placeholder = this.#placeholder;
    const isChecked = this.#unit.isLeftBehind || (placeholder?.isWide === false && this.#unit.hasScript?.());
    if (!isChecked || Outbox.decode(part).rows.every(({ name }) => this.#mayWrite(name, slot))) return true;
    placeholder?.end("lost");
    return false;
  }

  #mayWrite(name: Uint8Array, slot: number): boolean {
    const { space } = decodeRowName(name);
    // A floor hides all keys of its database. Other rows belong to a key, which the unit writes too.
    if (!isKeySpace(space)) return space !== Space.Floors;
    const key: RowName = readBinary(name);
    this.#declared ??= new TextSet(this.#unit.keys);
    return this.#declared.has(key) || this.#placeholder?.isUnchanged(key, slot) === true;
  }
}
