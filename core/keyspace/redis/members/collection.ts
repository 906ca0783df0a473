/** The hash or set at a key. */

import { type Row, RowType } from "../../rows.ts";
import type { Steps } from "../../steps.ts";
import { type Member, Members } from "../../tree/member_map.ts";
import type { AnyPage } from "../../tree/page_draft.ts";
import { checkElementBytes, newCollection, openCollection, StoredCollection } from "../collection.ts";
import type { Session } from "../command.ts";
import { LAYOUTS, LeafCursor } from "./cursors.ts";

type MapType = typeof RowType.Hash | typeof RowType.Set;

const FUEL_PER_NAME = 0.125;

/** The hash or set at a key. Changes are written by {@link save}. */
export class MemberMap extends Members {
  protected constructor(protected readonly stored: StoredCollection) {
    super(stored);
  }

  /** Opens the hash or set at a key. It is empty if the key does not exist. Throws WRONGTYPE. */
  static open(session: Session, key: string, type: MapType): MemberMap {
    return new MemberMap(openCollection(session, key, type));
  }

  /** Opens a hash or set from its key's row, which the caller has read. */
  static of(session: Session, key: string, row: Row): MemberMap {
    const type = row.type === RowType.Hash ? RowType.Hash : RowType.Set;
    return new MemberMap(new StoredCollection(session, key, type, row));
  }

  /** Returns an empty hash or set. Saving it replaces whatever the key holds. */
  static replacing(session: Session, key: string, type: MapType): MemberMap {
    return new MemberMap(newCollection(session, key, type));
  }

  /** Returns this map, or undefined if it is empty, which means that the key does not exist. */
  unlessEmpty(): MemberMap | undefined {
    return this.size === 0 ? undefined : this;
  }

  override get(name: string): string | undefined {
    this.stored.session.spend(1 + (name.length >> 8));
    return super.get(name);
  }

  /** Returns the score that a member has in operations on sorted sets, or undefined if it is absent. */
  scoreOf(name: string): number | undefined {
    return this.has(name) ? 1 : undefined;
  }

  /** Returns a cursor over the members of a set. */
  cursor(): LeafCursor {
    return new LeafCursor(this.leafRanges(), this.isListed ? LAYOUTS.listedSet : LAYOUTS.hashedSet);
  }

  override nameAt(leaf: AnyPage, index: number): string {
    this.stored.session.spend(FUEL_PER_NAME);
    return super.nameAt(leaf, index);
  }

  protected override admit({ name, value }: Member): void {
    const { session } = this.stored;
    checkElementBytes(session, name.length + value.length);
    session.spend(2 + (name.length >> 8));
  }

  /** As `StoredCollection.checkRoomFor`, for a command that holds all members but any `omitted` of them. */
  checkRoom(omitted = 0): Steps<void> | undefined {
    return this.stored.checkRoomFor(0, Infinity, omitted);
  }

  /** As `StoredCollection.hasManyPages`. */
  get hasManyPages(): boolean {
    return this.stored.hasManyPages;
  }

  /** Writes the changed pages in steps. {@link save} must follow at once. */
  writePages(): Steps<void> {
    return this.stored.writePages();
  }

  /** Writes the changes and sends the notifications. A map without members deletes its key. */
  save(...events: string[]): void {
    this.stored.save(...events);
  }
}
