/** A ZooKeeper ensemble on this machine, for `kv up --zookeeper`, `scripts/zk` and the tests. */

import { existsSync } from "@std/fs";
import { resolve } from "node:path";
import { poll, type ServerMode, ZooKeeperServer } from "./server.ts";
import { javaCommand } from "./java.ts";
import { newQuorumCertificate } from "./quorum_certificate.ts";
import type { QuorumCertificate } from "../../membership/zookeeper.ts";
import { bytesFromText } from "../../platform/bytes.ts";
import { systemDisk } from "../../platform/disk.ts";
import { replaceFileNow } from "../../platform/replace_file.ts";
import { tighten } from "../../platform/private_files.ts";
import { stderrLog } from "../../platform/system.ts";
import { listenError } from "../../rpc/port_trial.ts";

const QUORUM_MS = 90_000;

export interface EnsembleShape {
  /** Number of servers; a single one runs standalone. */
  readonly nodes: number;
  /** The client port of the first server. Each further server's is 100 higher. */
  readonly basePort: number;
  /** The absolute path of a certificate directory; absent: no TLS. */
  readonly tls?: string | undefined;
}

/** The error for an ensemble that cannot be made or started as asked. Its message says what to do. */
export class EnsembleError extends Error {
  override name = "EnsembleError";
}

/**
 * The ZooKeeper servers below one directory. That has `ensemble.json`, `quorum.json`, and subdirectories `1/`, `2/`, ... with each
 * server's configuration, data, log and PID.
 */
export class Ensemble {
  readonly servers: readonly ZooKeeperServer[];

  private constructor(readonly directory: string, readonly shape: EnsembleShape) {
    this.servers = Array.from(
      { length: shape.nodes },
      (_, i) =>
        new ZooKeeperServer(i + 1, `${directory}/${i + 1}`, shape.basePort + 100 * i, undefined, shape.tls),
    );
  }

  /** The ensemble that was made in this directory, or undefined. */
  static find(directory: string): Ensemble | undefined {
    const path = resolve(directory);
    const file = `${path}/ensemble.json`;
    if (!existsSync(file)) return undefined;
    return new Ensemble(path, JSON.parse(Deno.readTextFileSync(file)) as EnsembleShape);
  }

  /**
   * Finds the ensemble, or makes it as `shape` says: by default 3 servers from port 2181 on.
   */
  static findOrMake(directory: string, shape: Partial<EnsembleShape>): Ensemble {
    const tls = shape.tls === undefined ? {} : { tls: resolve(shape.tls) };
    const found = Ensemble.find(directory);
    if (found) {
      expectSame(directory, "nodes", found.shape.nodes, shape.nodes);
      expectSame(directory, "base-port", found.shape.basePort, shape.basePort);
      return new Ensemble(found.directory, { ...found.shape, ...tls });
    }
    return new Ensemble(resolve(directory), {
      nodes: shape.nodes ?? 3,
      basePort: shape.basePort ?? 2181,
      ...tls,
    });
  }

  /** The addresses for clients: `127.0.0.1:2181,127.0.0.1:2281,127.0.0.1:2381` */
  get addresses(): string {
    return this.servers.map((server) => server.address).join(",");
  }

  server(id: number): ZooKeeperServer {
    const server = this.servers[id - 1];
    if (server === undefined) {
      throw new EnsembleError(`there is no server ${id}, only 1 to ${this.servers.length}`);
    }
    return server;
  }

  /** Starts all servers that do not run, or only `ids`, and waits until they serve. */
  async start(ids: readonly number[] = this.servers.map(({ id }) => id)): Promise<void> {
    const wanted = ids.map((id) => this.server(id));
    for (const server of wanted) if (!server.process) this.#expectFree(server);
    Deno.mkdirSync(this.directory, { recursive: true, mode: 0o700 });
    tighten(this.directory, stderrLog("warn", "zookeeper"), (name) => /^(\d+|ensemble\.json)$/.test(name));
    Deno.writeTextFileSync(`${this.directory}/ensemble.json`, JSON.stringify(this.shape) + "\n", {
      mode: 0o600,
    });
    const quorum = this.#quorumCertificate();
    for (const server of wanted) server.start(await javaCommand(server.directory), this.servers, quorum);
    const ready = await poll(QUORUM_MS, async () => {
      for (const server of wanted) {
        if (!server.process) throw new EnsembleError(`server ${server.id} ended:\n${server.logTail()}`);
      }
      const modes = await Promise.all(wanted.map((server) => server.mode()));
      return modes.every((mode) => mode !== undefined);
    });
    if (!ready) {
      const why = wanted.map((server) => `${server.id}: ${server.logTail()}`).join("\n");
      throw new EnsembleError(`no quorum within ${QUORUM_MS / 1000} s; the servers' logs end with\n${why}`);
    }
  }

  /** Stops the servers of this directory, whichever process started them. */
  async stop(): Promise<void> {
    await Promise.all(this.servers.map((server) => server.stop()));
  }

  modes(): Promise<ServerMode[]> {
    return Promise.all(this.servers.map((server) => server.mode()));
  }

  /** Resolves with the ID of the server that leads or is standalone, or with undefined if there is no quorum. */
  async leader(): Promise<number | undefined> {
    const place = (await this.modes()).findIndex((mode) => mode === "leader" || mode === "standalone");
    return place < 0 ? undefined : place + 1;
  }

  /**
   * Returns the certificate for the quorum and election ports, and makes it at first use. A single server has no such
   * ports. And servers that were started without a certificate could not talk to one that has it.
   */
  #quorumCertificate(): QuorumCertificate | undefined {
    const path = `${this.directory}/quorum.json`;
    if (existsSync(path)) return JSON.parse(Deno.readTextFileSync(path)) as QuorumCertificate;
    if (this.servers.length === 1 || this.servers.some((server) => server.process)) return undefined;
    const made = newQuorumCertificate();
    replaceFileNow(systemDisk, this.directory, "quorum.json", bytesFromText(JSON.stringify(made)));
    return made;
  }

  #expectFree(server: ZooKeeperServer): void {
    const taken = server.ports.find((port) => !isFree(port));
    if (taken === undefined) return;
    throw new EnsembleError(
      `port ${taken} of server ${server.id} is taken by another process; stop that, or choose others with --base-port and --dir of scripts/zk`,
    );
  }
}

export function isFree(port: number): boolean {
  const error = listenError(`127.0.0.1:${port}`);
  if (error === undefined || error instanceof Deno.errors.AddrInUse) return error === undefined;
  throw error;
}

function expectSame(directory: string, flag: string, found: number, asked: number | undefined): void {
  if (asked === undefined || asked === found) return;
  throw new EnsembleError(
    `${directory} holds an ensemble with --${flag} ${found}, not ${asked}; choose another directory with --dir`,
  );
}
