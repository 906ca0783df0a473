import type { KvError } from "./errors.ts";

/**
 * The ports: all that logic knows of the world outside the process. Logic is given a {@link World}, or a part of it.
 * It never calls `Date.now`, `setTimeout`, `Math.random`, `Deno.*` or a library that does. The real implementations
 * are in this directory and in `core/rpc`. Those of the simulation, driven by one seed, are in `tests/sim/world`.
 */
export interface World {
  readonly clock: Clock;
  readonly random: Random;
  readonly disk: Disk;
  readonly transport: Transport;
  readonly log: Log;
  /** The port that starts worker threads. A simulation has none. */
  readonly threads?: Threads | undefined;
  /** The port that measures the CPU. Without it, a node never counts as starved of CPU time. */
  readonly processor?: Processor | undefined;
  /** The memory guard of the whole process. Without it, as in a simulation, memory has no bound. */
  readonly memoryGuard?: MemoryGuard | undefined;
  /**
   * Whether the cluster is just this process, and has never had another node. There is then no failure to detect, and
   * no lease.
   */
  readonly isAlone?: boolean | undefined;
  /** Whether all nodes of the cluster run in this process, and no other can join them. */
  readonly isOneProcess?: boolean | undefined;
}

export interface Processor {
  /** Tries to keep one core busy for this long, and returns the share of a core that the process got: from 0 to 1. */
  availableCores(forMs: number): Promise<number>;
}

export interface Threads {
  /**
   * Starts a thread that runs the module whose URL `entry` loads. A thread that has died must be closed too. If the
   * system has no room for a thread now, it dies of a KvError `unavailable`.
   */
  start<In, Out>(
    entry: () => Promise<string>,
    heapBytesMax: number,
    listener: { message(message: Out): void; died(error: Error, isOutOfMemory: boolean): void },
  ): Thread<In>;
}

export interface Thread<In> {
  /** Sends the thread a copy of the message. */
  post(message: In): void;
  /** Resolves when the thread has ended, and its memory is free. */
  close(): Promise<void>;
}

/** Keeps a process within its memory budget: see core/platform/memory/README.md. */
export interface MemoryGuard {
  readonly budgetBytes: number;
  /**
   * Registers a function that returns the memory of a node's index, which the guard counts apart because it has limits
   * of its own. Returns the function that unregisters it.
   */
  addIndex(bytes: () => number): Cancel;
  /**
   * Whether this many more bytes fit into the budget now. It collects garbage if that may help, and logs a shortage.
   */
  hasRoom(bytes: number): boolean;
  /** The size of the heap without the indexes, garbage included. */
  workingBytes(): number;
  /**
   * Whether all that {@link workingBytes} has gained since it was `baseBytes` fits into the budget a second time. It
   * collects garbage if that may help.
   */
  hasRoomToCopy(baseBytes: number): boolean;
  /** Collects garbage that is about to exceed the budget. Work that leaves much garbage in one turn must call it. */
  tidy(): void;
  /**
   * Reports that this many bytes were copied to or from a thread. The guard soon collects the copies, which V8 would
   * let pile up.
   */
  passed(bytes: number): void;
  /** Reserves memory for a thread: `wantedBytes` if they are free, and at least `neededBytes`. Returns how much, or 0. */
  reserve(neededBytes: number, wantedBytes: number): number;
  /** Reserves memory whether it is free or not. */
  overdraw(bytes: number): void;
  release(bytes: number): void;
}

/** Stops a timer, a watch or a lock. A second call does nothing. */
export type Cancel = () => void;

export interface Clock {
  /** Milliseconds since some fixed moment; never goes back. Decisions use no other clock. */
  monotonicMs(): number;
  /**
   * Like {@link monotonicMs}, but it may repeat the latest reading of this turn, which costs far less. It is for statistics
   * and timeouts. A lease needs a reading from after the request arrived, and so does work that is timed within a turn.
   */
  recentMs(): number;
  /** Milliseconds since 1970; may jump. For identifiers and for people, never for decisions. */
  wallMs(): number;
  /**
   * Calls `fire` once, no earlier than `delayMs` from now. Work that goes on after a delay of 0, again and again, lets the
   * event loop poll its sockets every few milliseconds.
   */
  after(delayMs: number, fire: () => void): Cancel;
  /** Calls `fire` at the end of this turn of the event loop, when all sockets that were ready have been read. */
  afterTurn(fire: () => void): void;
  /** Calls `fire` every `periodMs` until cancelled. */
  every(periodMs: number, fire: () => void): Cancel;
  /** Resolves after `delayMs`. */
  sleep(delayMs: number): Promise<void>;
  /**
   * Calls `fire` when long work may run its next slice, of a few milliseconds. All long work of the process waits in this
   * one queue, which lets the event loop poll its sockets in between. A `Pacer` tells when a slice is over.
   */
  inSlice(fire: () => void): Cancel;
  /** Resolves when {@link inSlice} would call. */
  nextSlice(): Promise<void>;
}

export interface Random {
  /** Uniform in [0, 1). */
  number(): number;
  /** Uniform integer in [0, bound). */
  below(bound: number): number;
  bytes(length: number): Uint8Array;
  /** A random identifier (UUID version 4). */
  uuid(): string;
}

/** Why a call of {@link Disk} failed. `busy`: too many files are open, or the file waits for a sync because of that. */
export type DiskFault = "full" | "busy" | "io" | "not-found" | "exists" | "locked";

/**
 * The error that any call of {@link Disk} and {@link DiskFile} may throw. After the fault `io` from an fsync, the state
 * of the file is unknown.
 */
export class DiskError extends Error {
  override name = "DiskError";
  constructor(readonly fault: DiskFault, readonly path: string, message: string, options?: ErrorOptions) {
    super(`${message}: ${path}`, options);
  }
}

/** Whether the disk refused a call that can be tried again later. */
export function isRefusal(error: unknown): error is DiskError & { fault: "full" | "busy" } {
  return error instanceof DiskError && (error.fault === "full" || error.fault === "busy");
}

/** An open file. Reads and writes are complete; only a read at the end of the file may be short. */
export interface DiskFile {
  readonly path: string;
  sizeBytes(): number;
  /**
   * Fills `into` from `offset` on, and returns the number of bytes read.
   *
   * @param isScan whether the read is background work, whose duration must not count for `Disk.isCold`
   */
  read(into: Uint8Array, offset: number, isScan?: boolean): number;
  /** Writes `bytes` at `offset` into the page cache. If it fails with `full`, a part may have been written. */
  write(bytes: Uint8Array, offset: number): void;
  truncate(sizeBytes: number): void;
  /** fdatasync, off the event loop. Resolves when all writes before the call are on stable storage. */
  sync(): Promise<void>;
  /** Runs fdatasync, and blocks until it is done. That is faster than `sync` if little was written. */
  syncNow(): void;
  /** Whether `path` no longer leads to this file, because it was deleted, moved or replaced. */
  isDeleted(): boolean;
  close(): void;
}

/** A file system. Paths are absolute or relative to the process, separated by "/". */
export interface Disk {
  /**
   * Opens for reading and writing. `create`: "never" fails with not-found, "new" fails with exists. `mode`
   * has the permissions of a new file, which by default only the process's user can read.
   */
  open(path: string, create: "never" | "new" | "if-missing", mode?: number): DiskFile;
  /** Names in the directory, sorted; `not-found` if there is no such directory. */
  list(path: string): string[];
  exists(path: string): boolean;
  /** Whether the file has another name too, as backups do that share it. */
  isShared(path: string): boolean;
  /** Has the system read these bytes into its page cache, off the event loop. Errors are left to the read that follows. */
  prefetch(path: string, offset: number, bytes: number): Promise<void>;
  /** Whether reads have lately missed the page cache, so that even a single value is worth a {@link prefetch}. */
  isCold(): boolean;
  /** Creates the directory and its parents, unless they exist. Durable only after {@link syncDirectory} of the parent. */
  makeDirectory(path: string): void;
  /** Renames a file, off the event loop. */
  rename(from: string, to: string): Promise<void>;
  /** Renames a file, and blocks until that is done. */
  renameNow(from: string, to: string): void;
  /** Removes a file that is no longer read. The space of a large one may be freed a little later. */
  remove(path: string): void;
  /** Makes creations, renames and removals in this directory durable, off the event loop. */
  syncDirectory(path: string): Promise<void>;
  /** Makes creations, renames and removals in this directory durable, and blocks until that is done. */
  syncDirectoryNow(path: string): void;
  /**
   * Takes the exclusive lock on the directory (flock), or fails with `locked` at once. Some file systems cannot lock directories:
   * there it locks a file in the directory, and warns.
   */
  lock(directory: string, warn: (message: string) => void): Cancel;
  /** Free bytes of the file system that holds `path`; Infinity if it does not say. */
  freeBytes(path: string): number;
}

/** A network address, as `host:port`. Port 0 means any free one, for a server that begins to listen. */
export type Address = string;

/** A remote method: its path, and how its messages become bytes. Made from the generated code. */
export interface Method<Q, A> {
  /** The method's gRPC path, such as `/kv.v1.Service/Method`. */
  readonly path: string;
  /** Whether many requests may come. A unary method has one. */
  readonly requestStream: boolean;
  readonly encodeRequest: (message: Q) => Uint8Array;
  /**
   * Decodes a request, and throws if the bytes are none. Its byte fields are views into `bytes`: copy them to keep
   * them.
   */
  readonly decodeRequest: (bytes: Uint8Array) => Q;
  readonly encodeReply: (message: A) => Uint8Array;
  readonly decodeReply: (bytes: Uint8Array) => A;
}

/** The sending half of a stream, at either end. */
export interface Outgoing<M> {
  /** Queues the message. Returns false if too much is waiting: then send no more before `drained`. */
  send(message: M): boolean;
  /** Ends this half. Messages that were sent before still arrive. */
  end(): void;
  /** Ends the stream at once, in both directions. */
  cancel(error?: Error): void;
  /** Returns the other end if it is in this process and has received all messages, and the stream is open. */
  localReceiver?(): Incoming<M> | undefined;
}

/** The sending half at the end that answers. It can also make the other side wait. */
export interface Replies<M> extends Outgoing<M> {
  /** Set if the other side is in this process, and gets each message as the object that was sent. */
  readonly isLocal?: true;
  /** Receives no more messages until `resume`, except a few that are in flight. The others wait at the sender. */
  pause(): void;
  resume(): void;
}

/** The receiving half of a stream, at either end. `closed` is called exactly once, and last. */
export interface Incoming<M> {
  message(message: M): void;
  /** Called when the send buffer has drained after `send` returned false. */
  drained?(): void;
  /** Called at a server when the client has ended its half, and all its messages have come. */
  ended?(): void;
  /**
   * Called at a server, before any message, if the stream is held after a hang of the process. A receiver that queues
   * requests starts none while `mustWait` returns true. `nowMs` must have been read in this turn.
   */
  gated?(mustWait: (nowMs: number) => boolean): void;
  /** Called when such a hold has ended, and the stream goes on. */
  proceed?(): void;
  closed(error: Error | undefined): void;
}

/** Who the other end of a connection is, as its certificate and its token show. `Access` makes a `Caller` of it. */
export interface Claims {
  /** Whether the caller is a server of the cluster. */
  readonly isMember: boolean;
  readonly user: string | undefined;
  readonly token: string | undefined;
  /** The user to whose rights the caller, which has all rights, confines itself. */
  readonly actsAs?: string | undefined;
  /** Whether the caller has connected without TLS to a server in its transition to TLS. */
  readonly isPlain?: boolean;
  /** The ID of the loader that the caller claims to be. That gives it no rights that it lacks otherwise. */
  readonly loader?: string | undefined;
}

/** The authenticated caller of a method, with its rights. */
export interface Caller {
  /** The user's name; empty for a server. */
  readonly name: string;
  /** Whether the caller may do everything. */
  readonly isAdmin: boolean;
  /** Returns the error if the caller may not read, or write, the key. Returns undefined if it may. */
  refusal(kind: "read" | "write", key: Uint8Array): KvError | undefined;
  /**
   * Returns the error if the caller may not read, or write, all keys from `from` up to but not including `until`. An
   * empty `until` means no upper bound.
   */
  refusalOfAll(from: Uint8Array, until: Uint8Array, kind?: "read" | "write"): KvError | undefined;
}

/** The caller that is a server of the cluster, with all rights. Without TLS every caller counts as one. */
export const MEMBER: Caller = {
  name: "",
  isAdmin: true,
  refusal: () => undefined,
  refusalOfAll: () => undefined,
};

export interface TokenJudge {
  /** Whether the token gives the rights of a server over keys, on a connection with or without TLS. */
  trusts(token: string | undefined, purpose: "keys", hasTls: boolean): boolean;
  /** Whether the token has the secret that the cluster's machines share. */
  isMachine(token: string | undefined): boolean;
}

/** Decides who may call what. */
export interface Access {
  /**
   * Authenticates a call of the method `path`, and returns its caller. That is the same object as before while its
   * rights stay the same.
   *
   * @throws KvError `forbidden`, or `unavailable` while the users are not known yet
   */
  admit(claims: Claims, path: string): Caller;
  /** The checker of tokens. It is present if a token alone can give the rights of a server. */
  readonly credentials?: TokenJudge | undefined;
  /** Calls the listener when rights have changed. */
  onChange(listener: () => void): Cancel;
}

/** Who has asked for a change. */
export interface Actor {
  /** The user's name, as a binary string. */
  readonly user: string;
  readonly client: Address;
  /**
   * How the request came: by a Redis port, by the gRPC port, or by the gRPC port from a front end that acts for the
   * user.
   */
  readonly via: "redis" | "kv" | "front-end";
}

/** A unary call in progress, as its handler sees it. */
export interface Call {
  /** The time until the caller's deadline: Infinity if it has none, 0 once it has passed or the call is cancelled. */
  timeLeftMs(): number;
  /**
   * Describes who has made the call, for the audit log. It is absent if the transport knows no more than the caller's
   * rights.
   */
  actor?(caller: Caller): Actor;
}

export type UnaryHandler<Q, A> = (request: Q, caller: Caller, call: Call) => Promise<A> | A;
export type StreamHandler<Q, A> = (replies: Replies<A>, caller: Caller) => Incoming<Q>;

/** Binds handlers to methods: each method once, before the server listens. */
export interface Services {
  unary<Q, A>(method: Method<Q, A>, handler: UnaryHandler<Q, A>): void;
  /**
   * Binds the handler of a streaming method. If the method has a single request, the handler gets it as the first
   * message.
   */
  stream<Q, A>(method: Method<Q, A>, handler: StreamHandler<Q, A>): void;
}

export interface Listener {
  /** The address at which it listens, with the port that was really taken. */
  readonly address: Address;
  close(): Promise<void>;
}

/**
 * Messages between processes. They may be lost or late, but never corrupted. If a handler throws a `KvError`, the
 * caller gets the same. If the connection breaks or the timeout passes, the caller gets an `UnreachableError`;
 * then it is unknown whether the request was handled.
 */
export interface Transport {
  call<Q, A>(to: Address, method: Method<Q, A>, request: Q, timeoutMs: number): Promise<A>;
  stream<Q, A>(to: Address, method: Method<Q, A>, replies: Incoming<A>): Outgoing<Q>;
  /**
   * Starts a server at the address, and rejects if that is taken. Without `access`, only servers of the cluster may
   * call.
   */
  listen(address: Address, bind: (services: Services) => void, access?: Access): Promise<Listener>;
  /** Closes all connections that `call` and `stream` have made. */
  close(): void;
}

export type LogLevel = "debug" | "info" | "warn" | "error";

/** Writes a log line to standard error. `fields` are appended as `name=value`. */
export type Log = (level: LogLevel, message: string, fields?: Record<string, unknown>) => void;
