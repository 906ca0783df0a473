/** The coordinator of `kv up`: it runs in the process, and keeps its persistent nodes in one file. */

// deno-lint-ignore-file require-await -- an error of the tree must become a rejection, as in the other
// implementations

import {
  type Coordinator,
  CoordinatorError,
  type NodeData,
  type Session,
  type TreeOperation,
} from "./coordinator.ts";
import { SessionBase, Watches } from "./session.ts";
import { type Change, type OperationResult, Tree, type TreeNode } from "./tree.ts";
import { crc32 } from "../platform/checksum.ts";
import { KvError, messageOf } from "../platform/errors.ts";
import { type Cancel, type Disk, DiskError, type Log } from "../platform/ports.ts";
import { readWhole, replaceFileNow } from "../platform/replace_file.ts";

interface EmbeddedOptions {
  readonly disk: Disk;
  readonly log: Log;
  /** The directory for the file of the persistent nodes. It is created if it is missing, and locked against a second process. */
  readonly directory: string;
  /** Called when a change could not be saved and every call fails from then on. */
  readonly failed?: (error: Error) => void;
}

/**
 * A coordinator inside this process. Changes of persistent nodes are fsynced before they are acknowledged.
 * Ephemeral nodes end with their session, or with the process.
 */
export class EmbeddedCoordinator implements Coordinator {
  #unlock: Cancel;
  readonly #file: TreeFile;
  readonly #run: number;
  readonly #tree: Tree;
  readonly #sessions = new Map<string, EmbeddedSession>();
  #opened = 0;
  /** The reason why every call fails. */
  #failed: string | undefined;

  /**
   * Locks the directory, and loads the saved nodes.
   *
   * @throws DiskError `locked` if another process uses the directory
   * @throws KvError `damaged`
   */
  constructor(private readonly options: EmbeddedOptions) {
    const { disk, log, directory } = options;
    disk.makeDirectory(directory);
    this.#unlock = disk.lock(directory, (message) => log("warn", message));
    try {
      this.#file = new TreeFile(disk, directory);
      const saved: SavedTree = this.#file.load() ?? { run: 0, nodes: [] };
      this.#run = saved.run + 1;
      this.#tree = new Tree(saved.nodes);
      this.#save();
    } catch (error) {
      this.#unlock();
      throw error;
    }
  }

  async open(): Promise<Session> {
    if (this.#failed !== undefined) throw new CoordinatorError("connection-loss", "/", this.#failed);
    this.#opened += 1;
    // The run is part of the id, so that no two processes have the same ids.
    const id = this.#run.toString(16) + this.#opened.toString(16).padStart(8, "0");
    const session = new EmbeddedSession(id, this, this.options.log);
    this.#sessions.set(id, session);
    return session;
  }

  /** Ends a session as ZooKeeper does when the client was silent for too long. Only tests need it. */
  expire(sessionId: string): void {
    this.#sessions.get(sessionId)?.end("expired");
  }

  /** Ends all sessions and unlocks the directory. */
  async close(): Promise<void> {
    if (this.#failed === undefined) this.#fail("the embedded coordinator is closed", "closed");
    this.#unlock();
  }

  read(path: string): NodeData | undefined {
    this.#restoreFile(path);
    return this.#tree.read(path);
  }

  children(path: string): string[] | undefined {
    return this.#tree.children(path);
  }

  apply(session: string, operations: readonly TreeOperation[]): readonly OperationResult[] {
    const applied = this.#tree.apply(session, operations);
    if (applied.persistent) {
      try {
        this.#save();
      } catch (error) {
        applied.undo();
        this.#saveFailed(error, operations[0]!.path);
      }
    }
    this.#notify(applied.changes);
    return applied.results;
  }

  endSession(session: string): void {
    this.#sessions.delete(session);
    this.#notify(this.#tree.endSession(session));
  }

  /**
   * Saves the tree again if its file was deleted, since the next start would find no ring. The servers read every few
   * seconds, so this needs no timer. If the directory above is gone too, so are the keys, and the nodes report that.
   */
  #restoreFile(path: string): void {
    const { disk, log, directory } = this.options;
    const parent = directory.slice(0, directory.lastIndexOf("/"));
    try {
      if (this.#file.exists() || !disk.exists(parent)) return;
      if (!disk.exists(directory)) {
        disk.makeDirectory(directory);
        disk.syncDirectoryNow(parent);
        this.#unlock();
        this.#unlock = disk.lock(directory, () => {});
      }
      this.#save();
      log("warn", "the file with the state of the cluster was deleted, and is written again", { directory });
    } catch (error) {
      this.#saveFailed(error, path);
    }
  }

  #save(): void {
    this.#file.save({ run: this.#run, nodes: this.#tree.persistentNodes() });
  }

  /**
   * Handles a failed save, and throws. A full disk leaves the old file as it was. If the directory is gone, the process must
   * live on, so that a backup can save the keys. After any other failure the state on disk is unknown, so the coordinator
   * stops.
   */
  #saveFailed(error: unknown, path: string): never {
    const why = `the state of the cluster cannot be saved: ${messageOf(error)}`;
    this.options.log("error", why);
    if (!(error instanceof DiskError && (error.fault === "full" || error.fault === "not-found"))) {
      this.#fail(why, "expired");
      const wayOut = "Nothing is lost. Check the disk, then start the cluster again";
      this.options.failed?.(new KvError("unavailable", `${why}. ${wayOut}`));
    }
    throw new CoordinatorError("connection-loss", path, why, { cause: error });
  }

  #fail(why: string, state: "expired" | "closed"): void {
    this.#failed = why;
    for (const session of [...this.#sessions.values()]) session.end(state);
  }

  #notify(changes: readonly Change[]): void {
    for (const session of this.#sessions.values()) session.notify(changes);
  }
}

/**
 * Reads a persistent node from a coordinator's directory, without changing the directory.
 *
 * @throws KvError `damaged`
 */
export function readSavedNode(disk: Disk, directory: string, path: string): NodeData | undefined {
  return new Tree(new TreeFile(disk, directory).load()?.nodes ?? []).read(path);
}

class EmbeddedSession extends SessionBase {
  readonly #watches = new Watches();

  constructor(override readonly id: string, readonly server: EmbeddedCoordinator, log: Log) {
    super(log);
  }

  notify(changes: readonly Change[]): void {
    for (const change of changes) {
      for (const callback of this.#watches.takeFor(change)) this.callLater(callback);
    }
  }

  end(state: "expired" | "closed"): void {
    this.become(state);
    this.server.endSession(this.id);
  }

  override async close(): Promise<void> {
    this.end("closed");
  }

  protected override async carryOut(operation: TreeOperation): Promise<string> {
    return this.server.apply(this.id, [operation])[0]!.path;
  }

  protected override async carryOutAll(operations: readonly TreeOperation[]): Promise<void> {
    this.server.apply(this.id, operations);
  }

  protected override async read(path: string, changed?: () => void): Promise<NodeData | undefined> {
    if (changed) this.#watches.add("node", path, changed);
    return this.server.read(path);
  }

  protected override async list(path: string, changed?: () => void): Promise<string[]> {
    const names = this.server.children(path);
    if (names === undefined) throw new CoordinatorError("no-node", path);
    if (changed) this.#watches.add("children", path, changed);
    return names;
  }
}

interface SavedTree {
  /** Counts the runs on this directory, from 1. */
  readonly run: number;
  /** The persistent nodes, parents first. */
  readonly nodes: readonly TreeNode[];
}

const FILE = "coordinator";
const FORMAT = "kv-coordinator 1";

/** The file of a {@link SavedTree}: a line `kv-coordinator 1 CRC32 BYTES`, then that many bytes of JSON. */
class TreeFile {
  constructor(private readonly disk: Disk, private readonly directory: string) {}

  exists(): boolean {
    return this.disk.exists(`${this.directory}/${FILE}`);
  }

  /**
   * Reads the saved tree, or returns undefined if nothing was ever saved.
   *
   * @throws KvError `damaged`
   */
  load(): SavedTree | undefined {
    const bytes = readWhole(this.disk, `${this.directory}/${FILE}`);
    return bytes && this.#parse(bytes);
  }

  /**
   * Durably replaces the file with this tree.
   *
   * @throws DiskError; after `full` the old file is as before, and after others the new one may have replaced it
   */
  save(tree: SavedTree): void {
    const json = JSON.stringify(tree);
    const body = new TextEncoder().encode(json);
    const file = new TextEncoder().encode(`${FORMAT} ${hex(crc32(body))} ${body.length}\n${json}`);
    replaceFileNow(this.disk, this.directory, FILE, file);
  }

  #parse(bytes: Uint8Array): SavedTree {
    const end = bytes.indexOf(10);
    const head = new TextDecoder().decode(bytes.subarray(0, Math.max(0, end)));
    const match = /^kv-coordinator 1 ([0-9a-f]{8}) ([0-9]+)$/.exec(head);
    if (match === null) throw this.#corrupt(`its first line is not "${FORMAT} CRC32 BYTES"`);
    const body = bytes.subarray(end + 1);
    if (body.length !== Number(match[2])) {
      throw this.#corrupt(`${body.length} bytes follow its first line, which announces ${match[2]}`);
    }
    const found = hex(crc32(body));
    if (found !== match[1]) throw this.#corrupt(`its checksum is ${found}, its first line says ${match[1]}`);
    return JSON.parse(new TextDecoder().decode(body)) as SavedTree;
  }

  #corrupt(why: string): KvError {
    const wayOut = "restore the file from a backup, or start with another directory";
    return new KvError("damaged", `the file ${this.directory}/${FILE} is corrupt: ${why}; ${wayOut}`);
  }
}

function hex(crc: number): string {
  return (crc >>> 0).toString(16).padStart(8, "0");
}
