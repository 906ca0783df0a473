/** The simulated store. It delays requests, fails them and loses replies, and checks each write and delete. */

import { instantOf } from "../../../core/archive/archiver/timekeeper.ts";
import { type Manifest, type ManifestFields, manifestOf } from "../../../core/archive/format/base.ts";
import { open } from "../../../core/archive/format/envelope.ts";
import type { Keys } from "../../../core/archive/format/keys.ts";
import { type LogFields, type LogHeader, logHeaderOf } from "../../../core/archive/format/log.ts";
import {
  DAMAGE_NOTES,
  LOG,
  logName,
  MANIFESTS,
  partName,
  PARTS,
  partsOf,
} from "../../../core/archive/format/names.ts";
import { MemoryStore } from "../../../core/archive/store/memory.ts";
import { PROBE } from "../../../core/archive/store/probe.ts";
import type { Store } from "../../../core/archive/store/store.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { WALL_START_MS } from "../world/clock.ts";
import type { SeededRandom } from "../world/random.ts";
import type { Scheduler, SimProcess } from "../world/scheduler.ts";

type Method = "create" | "get" | "list" | "delete" | "time";

export class Bucket {
  /** What it has now, and all that it has ever had. Neither has faults. */
  readonly present: MemoryStore;
  readonly ever: MemoryStore;
  /** By name, also of deleted objects. */
  readonly headers = new Map<string, LogHeader>();
  readonly manifests = new Map<string, Manifest>();
  readonly faults = {
    /** The mean delay of a request, and of its reply. */
    delayMs: 3,
    /** The chances that a request fails without effect, and that its reply is lost. */
    refusal: 0,
    lostReply: 0,
    /** These requests all fail. */
    down: new Set<Method>(),
    /** Listings of the names with this prefix fail. */
    unlistable: undefined as string | undefined,
    /** It says that it has created an object that it had already. */
    ignoresConditions: false,
  };
  /** Whether it passes for a directory, in which an archiver begins no second archive. */
  isDirectory = false;
  /** How far its clock is ahead of the true time. */
  aheadMs = 0;
  /** It takes no object beyond this size of all. */
  quotaBytes = Infinity;
  /** Every request that has had its effect. */
  readonly requests: { readonly by: string; readonly method: Method; readonly name: string }[] = [];
  /** The rules for writes and deletes that no longer hold, since the test has done something to the store. */
  readonly #waived = new Set<"two bases" | "order" | "all">();

  constructor(
    private readonly scheduler: Scheduler,
    private readonly random: SeededRandom,
    private readonly keys: Keys,
    private readonly violated: (what: string) => void,
  ) {
    const clock = { wallMs: () => this.nowMs + this.aheadMs };
    this.present = new MemoryStore(clock);
    this.ever = new MemoryStore(clock);
  }

  /** The true time. */
  get nowMs(): number {
    return WALL_START_MS + this.scheduler.nowMs;
  }

  setDown(isDown: boolean): void {
    this.faults.down = new Set(isDown ? ["create", "get", "list", "delete", "time"] : []);
  }

  /** From now on it takes only as much as is deleted. */
  fill(): void {
    this.quotaBytes = this.#bytes;
    this.#waived.add("two bases");
  }

  /** Leaves an empty store in its place. The function that it returns brings it back, and covers that other store. */
  unmount(): () => void {
    const { objects } = this.present;
    const volume = [...objects];
    objects.clear();
    this.#waived.add("all");
    return () => {
      objects.clear();
      for (const [name, object] of volume) objects.set(name, object);
    };
  }

  spoil(name: string, how: "deleted" | "emptied" | "halved" | "cold"): void {
    const { objects } = this.present;
    const object = objects.get(name)!;
    const bytes = how === "emptied" ? 0 : how === "halved" ? object.content.length >> 1 : Infinity;
    if (how === "deleted") objects.delete(name);
    else objects.set(name, { ...object, content: object.content.slice(0, bytes), isCold: how === "cold" });
    this.#waived.add("order");
  }

  /** The store as one process reaches it. A request that is on its way has its effect even if the process dies. */
  storeFor(process: SimProcess, by: string): Store {
    const { present, faults, random, scheduler } = this;
    const request = <T>(method: Method, name: string, act: () => Promise<T>) =>
      new Promise<T>((resolve, reject) => {
        const reply = (settle: () => void) =>
          scheduler.after(random.exponential(faults.delayMs), settle, process);
        const fail = () => reply(() => reject(new KvError("unavailable", "the store does not answer")));
        scheduler.after(random.exponential(faults.delayMs), async () => {
          if (method === "list" && name === faults.unlistable) return void fail();
          if (faults.down.has(method) || random.chance(faults.refusal)) return void fail();
          this.requests.push({ by, method, name });
          const result = act();
          await Promise.allSettled([result]);
          if (random.chance(faults.lostReply)) fail();
          else reply(() => resolve(result));
        });
      });
    const isDirectory = () => this.isDirectory;
    return {
      url: present.url,
      get isDirectory() {
        return isDirectory();
      },
      create: (name, content) => request("create", name, () => this.#create(name, content)),
      get: (name, bytesMax) => request("get", name, () => present.get(name, bytesMax)),
      list: (prefix, after, limit) => request("list", prefix, () => present.list(prefix, after, limit)),
      delete: (name) => request("delete", name, () => this.#delete(name)),
      nowMs: () => request("time", "", () => present.nowMs()),
    };
  }

  get #bytes(): number {
    return this.present.objects.values().reduce((sum, { content }) => sum + content.length, 0);
  }

  async #create(name: string, content: Uint8Array): Promise<boolean> {
    if (this.quotaBytes < Infinity && this.#bytes + content.length > this.quotaBytes) {
      throw new KvError("disk-full", "the store is full");
    }
    if (!await this.present.create(name, content)) return this.faults.ignoresConditions;
    const mayRepeat = name === PROBE || name.startsWith(DAMAGE_NOTES) || this.#waived.has("all") ||
      this.#waived.has("order");
    if (!await this.ever.create(name, content) && !mayRepeat) {
      this.violated(`${name} is created a second time`);
    }
    if (name.startsWith(LOG)) this.headers.set(name, logHeaderOf(open<LogFields>(this.keys, name, content)));
    if (!name.startsWith(MANIFESTS)) return true;
    const manifest = manifestOf(open<ManifestFields>(this.keys, name, content));
    this.manifests.set(name, manifest);
    const needed = [logName(manifest.cut), ...manifest.parts.map((_, index) => partName(manifest.id, index))];
    const lacking = needed.find((each) => !this.ever.objects.has(each));
    if (lacking !== undefined) this.violated(`${name} is stored before ${lacking}`);
    return true;
  }

  #delete(name: string): Promise<void> {
    const isChecked = this.present.objects.has(name) && !this.#waived.has("all");
    const objection = isChecked ? this.#objectionToDeleting(name) : undefined;
    if (objection !== undefined) this.violated(`${name} is deleted, although ${objection}`);
    return this.present.delete(name);
  }

  #objectionToDeleting(name: string): string | undefined {
    const { objects } = this.present;
    const manifests = [...this.manifests].flatMap(([name, manifest]) => objects.has(name) ? [manifest] : []);
    if (name.startsWith(DAMAGE_NOTES)) return undefined;
    if (name.startsWith(PARTS)) {
      return manifests.some(({ id }) => name.startsWith(partsOf(id))) ? "a manifest names it" : undefined;
    }
    const fullRounds = [...this.headers.values()].flatMap(({ cut, first, number }) =>
      cut?.isFull && objects.has(logName(first)) ? [{ first, cut: number }] : []
    );
    const header = this.headers.get(name);
    // An archiver withdraws a round that follows a spoilt object.
    const isNewest = header !== undefined && !objects.has(logName(header.number + 1));
    if (isNewest && this.#waived.has("order")) return undefined;
    const number = header?.number ?? this.manifests.get(name)!.cut;
    const isNeeded = manifests.some(({ first }) => first <= number) ||
      fullRounds.some(({ first }) => first < number);
    if (header !== undefined && isNeeded && !this.#waived.has("order")) {
      return "a base before it is still listed";
    }
    const later = [...manifests, ...fullRounds].map(({ cut }) => cut).filter((cut) => cut > number);
    if (later.length < (this.#waived.has("two bases") ? 1 : 2)) return "too few bases follow it";
    // No moment before the next base can be restored any more.
    const kept = [...this.headers.values()].find((each) =>
      each.number < Math.min(...later) && each.cut !== undefined &&
      instantOf(each.cut).steadyMs + each.cut.keepMs > this.nowMs
    );
    return kept && `the period of cut ${kept.number} has not passed`;
  }
}
