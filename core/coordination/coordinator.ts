/** The coordinator port: the part of ZooKeeper's model that kv uses, and the argument checks of all implementations. */

import { COORDINATOR_BYTES_MAX } from "../platform/limits.ts";
import type { Cancel } from "../platform/ports.ts";

/**
 * A small tree of versioned nodes. Ephemeral and sequential nodes, transactions and one-shot
 * watches have the same meaning as in Apache ZooKeeper. There are three implementations: `zookeeper.ts`,
 * `embedded.ts` (one process, saved to a file), and the simulation's. All pass one contract test.
 */
export interface Coordinator {
  /** Opens a session. Rejects with {@link CoordinatorError} `connection-loss` if no server replies in time. */
  open(): Promise<Session>;
}

export interface Stat {
  /** The number of data changes since the node was created. */
  readonly version: number;
  /** The id of the session that owns this ephemeral node; "0" for persistent nodes. */
  readonly ephemeralOwner: string;
}

export interface NodeData {
  readonly data: string;
  readonly stat: Stat;
}

export type CreateMode = "persistent" | "ephemeral" | "ephemeral-sequential";

/** A step of a transaction. `version` is the one that was read; see {@link checkTransaction} for 0. */
export type TreeOperation =
  | { readonly kind: "check"; readonly path: string; readonly version?: number }
  | { readonly kind: "create"; readonly path: string; readonly data: string; readonly mode: CreateMode }
  | { readonly kind: "set"; readonly path: string; readonly data: string; readonly version: number }
  | { readonly kind: "remove"; readonly path: string; readonly version?: number };

/**
 * The state of a session. When the connection is lost, `connected` becomes `suspended`. Then the session is `connected`
 * again, or it is `expired`: the servers have ended it and removed its ephemeral nodes. `closed` follows from {@link
 * Session.close}.
 */
export type SessionState = "connected" | "suspended" | "expired" | "closed";

/**
 * A session. Its calls reject with {@link CoordinatorError}. After `connection-loss`, which includes a timeout,
 * the operation may or may not have been applied.
 */
export interface Session {
  /** The session's ID in hexadecimal, as {@link Stat.ephemeralOwner} has it. */
  readonly id: string;
  readonly state: SessionState;
  /**
   * The monotonic time before which the servers do not expire the session. After it, another session may hold its locks.
   * Absent if the coordinator does not negotiate the timeout.
   */
  readonly aliveUntilMs?: number;
  /** Calls `listener` at each change of the session's state. */
  onState(listener: (state: SessionState) => void): Cancel;

  /** Creates the missing persistent nodes down to `path`. No other call creates parents. */
  ensurePath(path: string): Promise<void>;
  /**
   * Restricts an existing node to the cluster's servers, if the coordinator authenticates its clients. Nodes that this
   * session creates are restricted already.
   */
  protect(path: string): Promise<void>;
  /** Creates a node, and returns its path. The path of a sequential node ends in ten digits. */
  create(path: string, data: string, mode: CreateMode): Promise<string>;
  /**
   * Reads a node, or returns undefined if there is none. `changed` is called at most once: when the node is created,
   * changed or removed, or when such an event may have been missed. Passing the same function again adds no second
   * watch, so a caller that polls should reuse it.
   */
  get(path: string, changed?: () => void): Promise<NodeData | undefined>;
  /**
   * Returns the sorted names of a node's children, or rejects with `no-node`. `changed` is called at most once, when a
   * child is created or removed.
   */
  children(path: string, changed?: () => void): Promise<string[]>;
  /** Replaces a node's data. Rejects with `bad-version` if the node has another `version`. */
  set(path: string, data: string, version: number): Promise<void>;
  remove(path: string, version?: number): Promise<void>;
  /** Applies all steps atomically. Rejects with the fault of the first step that failed. */
  transaction(operations: readonly TreeOperation[]): Promise<void>;
  /** Ends the session and removes its ephemeral nodes, at once if a server can be reached. Never rejects. */
  close(): Promise<void>;
}

export type CoordinatorFault =
  | "no-node"
  | "node-exists"
  | "not-empty"
  | "bad-version"
  | "connection-loss"
  | "session-expired"
  | "too-large"
  | "bad-arguments";

/** The error of a coordinator call that failed at the node `path`. */
export class CoordinatorError extends Error {
  override name = "CoordinatorError";
  constructor(
    readonly fault: CoordinatorFault,
    readonly path: string,
    message?: string,
    options?: ErrorOptions,
  ) {
    // A failure of the whole connection has the path "/", which would tell the reader nothing.
    super(path === "/" ? message ?? fault : `${message ?? fault}: ${path}`, options);
  }
}

/**
 * The error of a server that may not use its coordinator yet. Whoever holds it back logs why, so this needs no warning.
 */
export class NotAdmittedError extends CoordinatorError {
  override name = "NotAdmittedError";
  constructor(message: string) {
    super("connection-loss", "/", message);
  }
}

/** The error of a call that the coordinator's ACLs forbid, where {@link CoordinatorLogin} expects that. */
export class DeniedError extends CoordinatorError {
  override name = "DeniedError";
  constructor(path: string, message: string) {
    super("connection-loss", path, message);
  }
}

/** How a server logs in to a coordinator that has no TLS, and whom the nodes that it creates or protects admit. */
export interface CoordinatorLogin {
  /** The secrets that the server shows now. */
  secrets(): readonly string[];
  /** Whether nodes admit only those who show one of these secrets. Otherwise they admit anybody. */
  isRequired(): boolean;
  /** Whether anybody may read this node, and list its children, in any case. */
  isPublic?(path: string): boolean;
  /** Whether the caller deals with a {@link DeniedError} at this node. Any other denial is logged, and is a plain error. */
  expectsDenial?(path: string): boolean;
}

/** Whether `error` is a {@link CoordinatorError} with this fault. */
export function hasFault(error: unknown, fault: CoordinatorFault): boolean {
  return error instanceof CoordinatorError && error.fault === fault;
}

const encoder = new TextEncoder();

/** Returns the path of a node's parent: `/kv` for `/kv/ring`, and `/` for `/kv`. */
export function parentOf(path: string): string {
  return path.slice(0, Math.max(1, path.lastIndexOf("/")));
}

/** Returns the path of a node's child: `/kv/ring` for `/kv` and `ring`. */
export function childPath(parent: string, name: string): string {
  return parent === "/" ? `/${name}` : `${parent}/${name}`;
}

/**
 * Checks that a path is absolute, without empty parts, `.`, `..` or control characters.
 *
 * @throws CoordinatorError `bad-arguments`
 */
export function checkPath(path: string): void {
  // deno-lint-ignore no-control-regex -- the pattern exists to reject them
  const wellFormed = /^(\/|(\/[^/\u0000-\u001f\u007f-\u009f]+)+)$/.test(path);
  if (!wellFormed || /\/\.\.?(\/|$)/.test(path)) {
    throw new CoordinatorError("bad-arguments", path, "not a path like /a/b of printable names");
  }
}

/** Rejects operations on which the implementations would differ. */
export function checkOperation(operation: TreeOperation): void {
  checkPath(operation.path);
  checkSize([operation]);
  if ("version" in operation && operation.version !== undefined) {
    if (!Number.isInteger(operation.version) || operation.version < 0) {
      const message = `version ${operation.version} is invalid: pass a version that was read`;
      throw new CoordinatorError("bad-arguments", operation.path, message);
    }
  }
}

function checkSize(operations: readonly TreeOperation[]): void {
  let bytes = 0;
  for (const operation of operations) {
    if ("data" in operation) bytes += encoder.encode(operation.data).length;
    if (bytes <= COORDINATOR_BYTES_MAX) continue;
    const message = `${bytes} bytes of data are above the limit of ${COORDINATOR_BYTES_MAX} for one request`;
    throw new CoordinatorError("too-large", operation.path, message);
  }
}

/**
 * Checks the steps of a transaction and their total size.
 *
 * It refuses version 0, which ZooKeeper's client library takes for "any version" inside a transaction. So write a node
 * once more after creating it, and compare its version only then. In the transaction that creates the node, 0 is safe:
 * it can have no other version.
 */
export function checkTransaction(operations: readonly TreeOperation[]): void {
  checkSize(operations);
  const created = new Set<string>();
  for (const operation of operations) {
    checkOperation(operation);
    if (operation.kind === "create") created.add(operation.path);
    if ("version" in operation && operation.version === 0 && !created.has(operation.path)) {
      const message = "version 0 cannot be compared in a transaction; write the node once after creating it";
      throw new CoordinatorError("bad-arguments", operation.path, message);
    }
  }
}
