/** Takes a base: a second snapshot, while the rounds go on. */

import { retryDelayMs, type SessionContext, SNAPSHOT_TIMEOUT_MS } from "./context.ts";
import type { QueuedRound, Recorder } from "./recorder.ts";
import { type Base, baseAt, type Part, sealManifest, sealPart } from "../format/base.ts";
import type { Sealed } from "../format/envelope.ts";
import { partName } from "../format/names.ts";
import { NO_ROWS, playRows, RowWriter } from "../format/rows.ts";
import { createOnce } from "../store/store.ts";
import { Scope } from "../../client/abort.ts";
import type { Cut, SnapshotSink } from "../../client/api.ts";
import { KvError } from "../../platform/errors.ts";
import { Serial } from "../../platform/serial.ts";
import { asKvError } from "../../rpc/errors.ts";

/** Reading the cluster's rows for a base slows down while this many of the base's objects wait for their upload. */
const WAITING_PARTS_MAX = 4;
/** A request to the store is tried this many times before the base is given up. */
const ATTEMPTS = 10;

/**
 * Returns the number that the log's head had when a base was begun, which is part of the base's ID. Returns NaN for any
 * other text.
 */
export function headAtBeginning(baseId: string): number {
  return Number(/^(\d+)-[0-9a-f]{8}$/.exec(baseId)?.[1]);
}

/**
 * Whether the cut lies within the round (the changes between two of the archive's cuts), so that a copy of all rows at
 * the cut, followed by the round, gives the state at the round's end.
 */
function contains({ from, places }: QueuedRound, { positions }: Cut): boolean {
  // A listing by names could refer to rows that the copy no longer has.
  if (from === undefined) return false;
  return positions.every(({ lsn, term }, slot) =>
    term === places[slot]!.term && from[slot]!.lsn <= lsn && lsn <= places[slot]!.lsn
  );
}

/** Writes one base. */
export class BaseWriter {
  readonly #id: string;
  readonly #rows = new RowWriter();
  /** The parts that the store has taken. */
  readonly #parts: Part[] = [];
  #closedParts = 0;
  readonly #uploads = new Serial();
  readonly #scope: Scope;

  constructor(private readonly context: SessionContext, private readonly recorder: Recorder, head: number) {
    this.#id = `${head}-${context.random.uuid().slice(0, 8)}`;
    this.#scope = new Scope(context.life.signal);
  }

  async write(): Promise<Base> {
    try {
      return await this.#write();
    } finally {
      this.#scope.abort(new KvError("unavailable", "the base has ended"));
      this.#scope.close();
    }
  }

  async #write(): Promise<Base> {
    const { archive, life, pacer, ring } = this.context;
    const { round, parts } = await this.#copy().catch(async (error) => {
      await this.#discard(asKvError(error));
      throw error;
    });
    await life.until(() => round.header !== undefined);
    const base = baseAt(round.header!, this.#id, parts);
    // A base replaces the log before it, so it must be known to be readable.
    for (const index of parts.keys()) {
      const { name, body } = await this.#retrying(() => archive.openPart(base, index));
      playRows(name, await pacer.run(body()), NO_ROWS);
    }
    await this.#store(
      sealManifest(archive.keys, {
        ...base,
        clusterId: ring().clusterId,
        users: round.users,
        logins: round.logins,
      }),
    );
    return base;
  }

  /**
   * Stores a copy of all rows. Resolves with the stored parts, and with the round of the archive's log during which the
   * copy's cut was made.
   */
  async #copy(): Promise<{ readonly round: QueuedRound; readonly parts: readonly Part[] }> {
    const { client, limits } = this.context;
    const { signal } = this.#scope;
    let found: { readonly round: QueuedRound; readonly parts: number } | undefined;
    const added = () => {
      if (this.#rows.bytes >= limits.objectBytes) this.#closePart();
    };
    const sink: SnapshotSink = {
      clear: (slot) => this.#rows.clear(slot),
      put: (slot, row) => {
        this.#rows.put(slot, row);
        added();
      },
      delete: (slot, space, key) => {
        this.#rows.delete(slot, space, key);
        added();
      },
      setClocks: () => {},
      takesPartialCopy: true,
      hasRoom: () => this.#closedParts - this.#parts.length < WAITING_PARTS_MAX,
      atCut: async (cut) => {
        this.#closePart();
        const parts = this.#closedParts;
        // The round that contains the cut may not have ended yet.
        if (await this.recorder.cut({}, SNAPSHOT_TIMEOUT_MS) === undefined) {
          throw new KvError("unavailable", "the log gets no cuts");
        }
        const round = this.recorder.recent.findLast((round) => contains(round, cut));
        found = round && { round, parts };
        return found === undefined;
      },
    };
    await client.snapshot(sink, { timeoutMs: SNAPSHOT_TIMEOUT_MS, signal });
    await this.#uploads.ended();
    signal.throwIfAborted();
    return { round: found!.round, parts: this.#parts.slice(0, found!.parts) };
  }

  #closePart(): void {
    const { archive, pacer } = this.context;
    const sealing = sealPart(archive.keys, this.#id, this.#closedParts++, this.#rows.take());
    this.#uploads.run(async () => {
      const sealed = await pacer.run(sealing);
      await this.#store(sealed);
      this.#parts.push(sealed.part);
    }).catch((error) => this.#scope.abort(asKvError(error)));
  }

  async #store({ name, content }: Sealed): Promise<void> {
    const { archive: { store }, report } = this.context;
    if (!await this.#retrying(() => createOnce(store, name, content))) {
      throw new KvError("refused", `the archive already has another ${name}`);
    }
    report.storedBytes += content.length;
    report.storedObjects++;
  }

  async #retrying<T>(request: () => Promise<T>): Promise<T> {
    for (let failures = 1;; failures++) {
      this.#scope.signal.throwIfAborted();
      try {
        return await request();
      } catch (error) {
        if (!(error instanceof KvError) || error.code !== "unavailable" || failures === ATTEMPTS) throw error;
        await this.context.life.sleep(retryDelayMs(failures));
      }
    }
  }

  /** Deletes the parts of a copy that has failed, as far as the store allows. Retention deletes the others. */
  async #discard(reason: KvError): Promise<void> {
    const { archive: { store }, life } = this.context;
    this.#scope.abort(reason);
    await this.#uploads.ended();
    try {
      for (let index = 0; index < this.#parts.length && !life.signal.aborted; index++) {
        await store.delete(partName(this.#id, index));
      }
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
    }
  }
}
