/** The newest ring that a process knows: kept in memory, saved to disk by nodes, and served to clients. */

import { identify, maySeeHashes, usersShownTo } from "../acl/disclosure.ts";
import { known, looking } from "../platform/assert.ts";
import { KvError, messageOf } from "../platform/errors.ts";
import { Listeners } from "../platform/listeners.ts";
import type { Caller, Cancel, Clock, Disk, Incoming, Log, Outgoing, Services } from "../platform/ports.ts";
import { readWhole, replaceFile } from "../platform/replace_file.ts";
import { hasReplaced } from "../ring/departures.ts";
import { contradiction, ringFromJson, ringToJson, ringToMessage } from "../ring/document.ts";
import { fnv1a32, slotOfBytes } from "../ring/keys.ts";
import { isBlank, membersOf, type Ring, sameRef } from "../ring/ring.ts";
import { routing } from "../rpc/messages.ts";
import { Trouble } from "../platform/troubles.ts";
import type { PingReply, StatusReply, WatchRingRequest } from "../../proto/gen/kv/v1/kv.ts";
import { Ring as RingMessage } from "../../proto/gen/kv/v1/ring.ts";

/** Keeps the newest ring that this process has seen, wherever it came from. */
export class RingKeeper {
  #ring: Ring | undefined;
  readonly #listeners = new Listeners<[Ring]>();

  get ring(): Ring | undefined {
    return this.#ring;
  }

  /** The version of the newest ring, or 0 if no ring is known. */
  get version(): number {
    return this.#ring?.version ?? 0;
  }

  /**
   * Keeps the ring and notifies the listeners, if it is a later version of the current one. A ring of another cluster
   * is ignored, unless the current one is blank, or an operator has replaced the current one with it.
   */
  offer(ring: Ring): void {
    if (ring.version <= this.version) return;
    const before = this.#ring;
    if (before !== undefined && !mayFollow(ring, before)) return;
    this.#ring = ring;
    this.#listeners.emit(ring);
  }

  /** Calls the listener with each newer ring from now on. */
  onRing(listener: (ring: Ring) => void): Cancel {
    return this.#listeners.add(listener);
  }
}

function mayFollow(ring: Ring, before: Ring): boolean {
  if (ring.clusterId === before.clusterId) return contradiction(ring, before) === undefined;
  return isBlank(before) || hasReplaced(ring, before);
}

const SAVED_NAME = "ring.json";
/** The least time between two saves of the ring. A save costs two fsyncs, and clients' writes wait for them. */
const SAVE_PERIOD_MS = 1000;

/** The ring in a node's directory; undefined if it has none. Throws if the file cannot be read. */
export function readSavedRing(disk: Disk, directory: string): Ring | undefined {
  const content = readWhole(disk, `${directory}/${SAVED_NAME}`);
  return content && ringFromJson(new TextDecoder().decode(content));
}

/**
 * The newest ring on a node's disk. It reveals a coordinator that was rolled back, and can then replace the ring there.
 * If a save fails, the previous ring serves that purpose nearly as well.
 */
export class SavedRing {
  #next: Ring | undefined;
  #saving: Promise<void> | undefined;
  #cancel: Cancel | undefined;
  #notBeforeMs = 0;
  #cancelRetry: Cancel | undefined;
  readonly #trouble: Trouble;

  constructor(
    private readonly clock: Clock,
    private readonly disk: Disk,
    private readonly directory: string,
    private readonly log: Log,
  ) {
    this.#trouble = new Trouble({ clock, log }, "saved-ring");
  }

  /** Returns the ring of this cluster that was saved last, if there is one that can be read. */
  load(clusterId: string | undefined): Ring | undefined {
    try {
      const ring = readSavedRing(this.disk, this.directory);
      return ring?.clusterId === clusterId ? ring : undefined;
    } catch (error) {
      this.log("warn", "the saved ring cannot be read", { error: messageOf(error) });
      return undefined;
    }
  }

  /** Saves the ring soon, unless a newer one supersedes it first. */
  save(ring: Ring): void {
    this.#next = ring;
    if (this.#cancel !== undefined || this.#saving !== undefined) return;
    const waitMs = Math.max(0, this.#notBeforeMs - this.clock.monotonicMs());
    this.#cancel = this.clock.after(waitMs, () => this.#start());
  }

  /** Saves at once if a save is pending. Resolves when that is done. */
  async idle(): Promise<void> {
    if (this.#cancel !== undefined) this.#start();
    await this.#saving;
    if (this.#next !== undefined) await this.idle();
  }

  /** Makes a last attempt to save what is pending. */
  async close(): Promise<void> {
    await this.idle();
    this.#cancelRetry?.();
    this.#trouble.clear();
  }

  #start(): void {
    this.#cancelRetry?.();
    this.#cancel?.();
    this.#cancel = undefined;
    this.#saving = this.#replace(known(this.#next, "the ring to be saved")).finally(() => {
      this.#saving = undefined;
      if (this.#next !== undefined) this.save(this.#next);
    });
  }

  async #replace(ring: Ring): Promise<void> {
    this.#next = undefined;
    // A directory with data needs a ring to be recovered from, so the one after a blank ring does not wait.
    if (!isBlank(ring)) this.#notBeforeMs = this.clock.monotonicMs() + SAVE_PERIOD_MS;
    const content = new TextEncoder().encode(ringToJson(ring) + "\n");
    try {
      await replaceFile(this.disk, this.directory, SAVED_NAME, [content]);
      this.#trouble.resolve();
    } catch (error) {
      this.#trouble.report(error);
      this.#cancelRetry = this.clock.after(SAVE_PERIOD_MS, () => this.save(this.#next ?? ring));
    }
  }
}

/** Binds the service `Routing`. Masters and nodes serve it alike, from the newest ring that they know. */
export function bindRouting(
  services: Services,
  rings: RingKeeper,
  clock: Clock,
  self: { ping(): PingReply; status(caller: Caller): StatusReply },
): void {
  const newest = (): Ring => {
    if (rings.ring === undefined) throw new KvError("unavailable", "this server has not seen a ring yet");
    return rings.ring;
  };
  services.unary(routing.getRing, (_, caller) => messageFor(caller, newest()));
  services.stream(
    routing.watchRing,
    (outgoing, caller) => new RingWatch(rings, clock, outgoing, caller),
  );
  services.unary(routing.getSlot, ({ key }) => {
    const ring = newest();
    const hash = fnv1a32(key);
    const slot = slotOfBytes(ring.settings, key);
    const entry = ring.slots[slot]!;
    const found = membersOf(ring).find((node) => sameRef(node.ref, entry.owner));
    const { standIn = false, zone = "" } = found ?? {};
    const owner = found && { ...found, label: Math.max(0, found.label), standIn, zone };
    return { hash, slot, epoch: entry.epoch, ringVersion: ring.version, owner };
  });
  services.unary(routing.identify, (_, caller) => identify(caller, rings.version));
  services.unary(routing.ping, () => self.ping());
  services.unary(routing.status, (_, caller) => looking(() => self.status(caller)));
}

/** The ring, with as much of the users as the caller may see. */
export function messageFor(caller: Caller, ring: Ring): RingMessage {
  const shown = maySeeHashes(caller) ? ring : { ...ring, passwords: undefined, loginHistory: undefined };
  return { ...ringToMessage(shown), users: usersShownTo(caller, ring.users ?? []) };
}

const HEARTBEAT_MS = 10_000;
const HEARTBEAT = RingMessage.decode(new Uint8Array(0));

/**
 * Sends the known ring and each newer one. If several wait for a slow receiver, it sends only the newest. A periodic
 * heartbeat makes the clients' pings unnecessary, which cost the server much more.
 */
class RingWatch implements Incoming<WatchRingRequest> {
  #stop: Cancel = () => {};
  readonly #stopHeartbeats: Cancel;
  #blocked = false;
  #waiting: Ring | undefined;

  constructor(
    private readonly rings: RingKeeper,
    clock: Clock,
    private readonly outgoing: Outgoing<RingMessage>,
    private readonly caller: Caller,
  ) {
    this.#stopHeartbeats = clock.every(HEARTBEAT_MS, () => {
      if (!this.#blocked) this.#blocked = !this.outgoing.send(HEARTBEAT);
    });
  }

  message({ aboveVersion }: WatchRingRequest): void {
    this.#stop();
    this.#stop = this.rings.onRing((ring) => this.#send(ring));
    const { ring } = this.rings;
    if (ring !== undefined && ring.version > aboveVersion) this.#send(ring);
  }

  drained(): void {
    this.#blocked = false;
    const waiting = this.#waiting;
    this.#waiting = undefined;
    if (waiting !== undefined) this.#send(waiting);
  }

  closed(): void {
    this.#stop();
    this.#stopHeartbeats();
  }

  #send(ring: Ring): void {
    if (this.#blocked) this.#waiting = ring;
    else this.#blocked = !this.outgoing.send(messageFor(this.caller, ring));
  }
}
