// The parts of node-zookeeper-client 1.2 that are used; the package has no types of its own.

declare module "node-zookeeper-client" {
  import type { Buffer } from "node:buffer";
  import type { EventEmitter } from "node:events";
  import type { Socket } from "node:net";

  export interface Stat {
    readonly version: number;
    /** The ID of the session that owns an ephemeral node, as eight bytes. */
    readonly ephemeralOwner: Buffer;
  }

  /** A node's access control list. */
  export type Acls = readonly unknown[];

  /** The error that callbacks get. */
  export interface Exception extends Error {
    getCode(): number;
  }

  type Done<T extends unknown[]> = (error: Exception | null | undefined, ...result: T) => void;

  export interface Transaction {
    check(path: string, version?: number): this;
    create(path: string, data: Buffer, acls: Acls, mode: number): this;
    setData(path: string, data: Buffer, version: number): this;
    remove(path: string, version?: number): this;
    commit(done: Done<[results: unknown]>): void;
  }

  /** Undocumented internals. kv needs them to supply its own socket, and to drop a client without closing its session. */
  export interface ConnectionManager extends EventEmitter {
    connect(): void;
    setState(state: number): void;
    onSocketConnected(): void;
    /** Receives all bytes from the server. */
    onSocketData(bytes: Buffer): void;
    onSocketDrain(): void;
    onSocketClosed(): void;
    /** Sends a request that the library has no method for. */
    queue(request: { header: object; payload: null; toBuffer(): Buffer }, done: Done<[reply: unknown]>): void;
    socket: Socket | undefined;
    readonly connectTimeoutHandler: ReturnType<typeof setTimeout> | null;
  }

  export interface Client {
    readonly connectionManager: ConnectionManager;
    connect(): void;
    close(): void;
    getSessionId(): Buffer;
    getSessionPassword(): Buffer;
    /** Returns the session timeout that the server has granted, in milliseconds. */
    getSessionTimeout(): number;
    addAuthInfo(scheme: string, auth: Buffer): void;
    create(path: string, data: Buffer, acls: Acls, mode: number, done: Done<[path: string]>): void;
    setACL(path: string, acls: Acls, version: number, done: Done<[stat: Stat]>): void;
    remove(path: string, version: number, done: Done<[]>): void;
    setData(path: string, data: Buffer, version: number, done: Done<[stat: Stat]>): void;
    exists(path: string, done: Done<[stat: Stat | null]>): void;
    exists(path: string, watcher: () => void, done: Done<[stat: Stat | null]>): void;
    getData(
      path: string,
      watcher: (() => void) | undefined,
      done: Done<[data: Buffer | undefined, stat: Stat]>,
    ): void;
    getChildren(path: string, watcher: (() => void) | undefined, done: Done<[names: string[]]>): void;
    transaction(): Transaction;
  }

  export interface ClientOptions {
    readonly sessionTimeout: number;
    readonly retries: number;
    readonly sessionId?: Buffer;
    readonly sessionPassword?: Buffer;
  }

  const zookeeper: {
    createClient(servers: string, options: ClientOptions): Client;
    readonly CreateMode: {
      readonly PERSISTENT: number;
      readonly EPHEMERAL: number;
      readonly EPHEMERAL_SEQUENTIAL: number;
    };
    readonly ACL: {
      readonly OPEN_ACL_UNSAFE: Acls;
      readonly CREATOR_ALL_ACL: Acls;
      readonly READ_ACL_UNSAFE: Acls;
    };
    readonly Exception: Readonly<Record<string, number>>;
  };
  export default zookeeper;
}
