/** Finds the writes that overtake those of a closed connection for which no owner keeps a place. */

import { mayWrite } from "../../keyspace/redis/command.ts";
import { commandNamed } from "../../keyspace/redis/table.ts";
import { declaredKeys, newUnit } from "../../keyspace/redis/unit.ts";
import type { RowName } from "../../keyspace/rows.ts";
import { TextMap } from "../../platform/text_map.ts";
import type { RedisUnit } from "../../../proto/gen/kv/v1/redis.ts";

/** The memory limit for the keys. Each counts {@link ENTRY_BYTES} beside its name. At the limit all are forgotten. */
const BYTES_MAX = 16 << 20;
const ENTRY_BYTES = 64;

/** The keys that the connections of one front end write while a closed connection runs on without a place. */
export class LaterWrites {
  /** The number of closes that have been watched. It orders other connections' input among them. */
  closes = 0;
  /** The connections that are watched, each with the number of its close. */
  readonly #watched = new Map<object, number>();
  /** For each key, the value of {@link closes} when its latest write arrived. It is empty if nothing is watched. */
  readonly #written = new TextMap<number>();
  #bytes = 0;

  watch(connection: object): void {
    this.#watched.set(connection, ++this.closes);
  }

  isWatched(connection: object): boolean {
    return this.#watched.has(connection);
  }

  leave(connection: object): void {
    if (this.#watched.delete(connection) && this.#watched.size === 0) this.#forget();
  }

  /** Notes a unit that starts. `closes` is the value of {@link closes} at the last input of its connection. */
  started(unit: RedisUnit, closes: number): void {
    if (this.#watched.size === 0 || closes < this.#watched.values().next().value!) return;
    for (const key of writtenKeys(unit)) {
      if (this.#bytes >= BYTES_MAX) this.#forget();
      const former = this.#written.get(key);
      if (former === undefined) this.#bytes += key.length + ENTRY_BYTES;
      this.#written.set(key, Math.max(former ?? 0, closes));
    }
  }

  /** Whether a write that arrived after the connection's close has a key of one of these units. */
  haveOvertaken(connection: object, units: Iterable<RedisUnit>): boolean {
    const close = this.#watched.get(connection);
    if (close === undefined || this.#written.size === 0) return false;
    const isLater = (key: RowName) => (this.#written.get(key) ?? 0) >= close;
    return Iterator.from(units).some((unit) => writtenKeys(unit).some(isLater));
  }

  #forget(): void {
    this.#written.clear();
    this.#bytes = 0;
  }
}

function writtenKeys({ calls, db }: RedisUnit): RowName[] {
  const relevant = calls.filter(([name]) => {
    const command = commandNamed(name);
    return command !== undefined && (mayWrite(command) || command.selectsDatabase);
  });
  return declaredKeys(newUnit(relevant, db));
}
