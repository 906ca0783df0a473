/** A fair distributed lock in the coordinator. It elects the active master, and serializes the registration of nodes. */

import { childPath, CoordinatorError, hasFault, type Session } from "./coordinator.ts";
import { known } from "../platform/assert.ts";
import { messageOf } from "../platform/errors.ts";
import type { World } from "../platform/ports.ts";

/**
 * A lock request rereads the lock's queue at this interval, because a ZooKeeper watch may be lost. Half of it is
 * jitter.
 */
const POLL_MS = 4000;
/** The backoff after a lost connection. Half of it is jitter. */
const RETRY_MS = 200;

export type LockWorld = Pick<World, "clock" | "random" | "log">;

/**
 * The state of a lock request. It goes from `waiting` to `held`, and from either to `lost` or `released`, which are
 * final.
 */
type LockState = "waiting" | "held" | "lost" | "released";

/** The request at the head of a lock's queue. */
export interface LockHolder {
  readonly path: string;
  /** The text that identifies the holder, as its {@link LockRequest} was given it. */
  readonly data: string;
}

/**
 * A place in a lock's queue, by the recipe of ZooKeeper's documentation ("Locks"). Each request creates an
 * ephemeral sequential child `_c_<uuid>-lock-<ten digits>`. The lowest number holds the lock; every other request
 * watches only the one before it. If the reply to the create was lost, a request finds its node by the uuid.
 *
 * A process may pause after it has seen that it holds the lock, and lose it meanwhile. So the holder fences each
 * write: it uses a transaction that also checks that {@link path} exists.
 *
 * ```ts
 * const lock = new LockRequest(session, world, "/kv/lock/master", address);
 * await lock.acquired;
 * await session.transaction([{ kind: "check", path: lock.path! }, setRing]);
 * await lock.release();
 * ```
 */
export class LockRequest {
  readonly #acquired = Promise.withResolvers<void>();
  /** Resolves when the lock is held. Rejects with {@link CoordinatorError} if it is lost or released before that. */
  readonly acquired = this.#acquired.promise;
  readonly #lost = Promise.withResolvers<string>();
  /** Resolves with the reason when the lock, or the place in the queue, is lost. Not after {@link release}. */
  readonly lost = this.#lost.promise;

  #state: LockState = "waiting";
  #path: string | undefined;
  #releasing = false;
  readonly #prefix: string;
  readonly #finished: Promise<void>;
  /** Wakes the request's polling loop from its current wait, so that it rereads the lock's queue. */
  #wake: () => void = () => {};
  /** The callback that wakes the loop. Every poll passes this same function, so that it stays one watch. */
  readonly #poke = () => this.#wake();

  /** Joins the queue in the background. `data` identifies the requester. */
  constructor(
    private readonly session: Session,
    private readonly world: LockWorld,
    private readonly lockPath: string,
    private readonly data: string,
  ) {
    this.acquired.catch(() => {}); // the caller may ignore it
    this.#prefix = `_c_${world.random.uuid()}-lock-`;
    this.#finished = this.#run();
  }

  get state(): LockState {
    return this.#state;
  }

  /** The node of this request, once it exists. */
  get path(): string | undefined {
    return this.#path;
  }

  /** Leaves the queue. Resolves when the node is removed or the session has ended. Never rejects. */
  release(): Promise<void> {
    this.#releasing = true;
    this.#poke();
    return this.#finished;
  }

  async #run(): Promise<void> {
    const stop = this.session.onState(this.#poke);
    try {
      await this.#retrying(() => this.session.ensurePath(this.lockPath));
      if (!this.#releasing) this.#path = await this.#createOwn();
      while (!this.#releasing) await this.#retrying(() => this.#pollAndWait());
      await this.#removeOwn();
      this.#end("released", "the lock was released");
    } catch (error) {
      this.#end(this.#releasing ? "released" : "lost", messageOf(error));
    } finally {
      stop();
    }
  }

  /** Creates the node. If the connection was lost, the node may exist: it searches for it before it retries. */
  async #createOwn(): Promise<string> {
    const create = () =>
      this.session.create(childPath(this.lockPath, this.#prefix), this.data, "ephemeral-sequential");
    try {
      return await create();
    } catch (error) {
      if (!hasFault(error, "connection-loss")) throw error;
    }
    for (;;) {
      await this.#backOff();
      try {
        return (await this.#findOwn()) ?? await create();
      } catch (error) {
        if (!hasFault(error, "connection-loss")) throw error;
      }
    }
  }

  async #findOwn(): Promise<string | undefined> {
    // A read alone may miss the node, because the server may lag. A transaction goes through ZooKeeper's leader. When
    // it returns, the server has everything that was committed before.
    await this.session.transaction([{ kind: "check", path: this.lockPath }]);
    const own = (await this.session.children(this.lockPath)).find((name) => name.startsWith(this.#prefix));
    return own && childPath(this.lockPath, own);
  }

  async #pollAndWait(): Promise<void> {
    const woken = this.#nextWake(POLL_MS);
    try {
      const watched = await this.#poll();
      if (watched === undefined || await this.session.get(watched, this.#poke) === undefined) return;
      if (!this.#releasing) await woken;
    } finally {
      this.#wake();
    }
  }

  /** Returns the node to watch: the one before this request, or its own if it is the first. */
  async #poll(): Promise<string | undefined> {
    const own = known(this.#path, "the node of a queued request");
    const queue = await queueOf(this.session, this.lockPath);
    for (const path of queue) {
      // A create whose reply was lost may be applied after the search for its node.
      if (path !== own && path.includes(this.#prefix)) await removeIfThere(this.session, path);
    }
    const place = queue.indexOf(own);
    if (place < 0) {
      // The server may lag. The leader returns `no-node` if the node is really gone.
      await this.session.transaction([{ kind: "check", path: own }]);
      await this.#backOff();
      return undefined;
    }
    if (place === 0 && this.#state === "waiting") {
      this.#state = "held";
      this.#acquired.resolve();
    }
    return queue[Math.max(0, place - 1)];
  }

  async #removeOwn(): Promise<void> {
    const path = this.#path;
    if (path === undefined) return;
    try {
      await this.#retrying(() => removeIfThere(this.session, path));
    } catch (error) {
      if (!hasFault(error, "session-expired")) throw error;
    }
  }

  /** Retries after lost connections, at once when the session has a new one. Other errors are thrown. */
  async #retrying(action: () => Promise<unknown>): Promise<void> {
    for (;;) {
      try {
        await action();
        return;
      } catch (error) {
        if (!hasFault(error, "connection-loss")) throw error;
        await this.#nextWake(RETRY_MS);
      }
    }
  }

  #backOff(): Promise<void> {
    return this.world.clock.sleep(this.#jittered(RETRY_MS));
  }

  /** Resolves at the next wake-up or after a timeout. Call it before reading, so that no wake-up is missed. */
  #nextWake(withinMs: number): Promise<void> {
    return new Promise((resolve) => {
      const cancel = this.world.clock.after(this.#jittered(withinMs), resolve);
      this.#wake = () => {
        cancel();
        resolve();
      };
    });
  }

  #jittered(ms: number): number {
    return ms / 2 + this.world.random.below(ms / 2);
  }

  #end(state: "lost" | "released", why: string): void {
    this.#wake();
    this.#state = state;
    this.#acquired.reject(new CoordinatorError("session-expired", this.lockPath, `lock not held: ${why}`));
    if (state === "lost") {
      this.world.log("debug", "lock lost", { lock: this.lockPath, why });
      this.#lost.resolve(why);
    }
  }
}

/** The holder of the lock, as of a moment ago; undefined if the queue is empty. */
export async function lockHolder(
  session: Session,
  lockPath: string,
  changed?: () => void,
): Promise<LockHolder | undefined> {
  for (const path of await queueOf(session, lockPath, changed)) {
    const node = await session.get(path);
    if (node !== undefined) return { path, data: node.data };
  }
  return undefined;
}

/** Takes the lock from a holder that hangs or has failed: its request becomes `lost`. False if it was gone already. */
export function breakLock(session: Session, holder: LockHolder): Promise<boolean> {
  return removeIfThere(session, holder.path);
}

async function removeIfThere(session: Session, path: string): Promise<boolean> {
  try {
    await session.remove(path);
    return true;
  } catch (error) {
    if (!hasFault(error, "no-node")) throw error;
    return false;
  }
}

/** The nodes of all requests, ordered by the ten digits at their end. */
export async function queueOf(session: Session, lockPath: string, changed?: () => void): Promise<string[]> {
  try {
    const numberOf = (name: string) => name.slice(-10);
    const names = (await session.children(lockPath, changed)).filter((name) => name.startsWith("_c_"));
    return names.sort((a, b) => (numberOf(a) < numberOf(b) ? -1 : 1)).map((name) =>
      childPath(lockPath, name)
    );
  } catch (error) {
    if (hasFault(error, "no-node")) return [];
    throw error;
  }
}
