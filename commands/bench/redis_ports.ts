/** The Redis ports through which `kv bench check` reads. Only these let a follower serve a read. */

import { FrontEndPool } from "./transactions/front_end.ts";
import { type Context, FlagValues, UsageError } from "../framework/command.ts";
import { endpointOf, isUrl } from "../import/endpoint_flags.ts";
import type { Client, ServerStatus } from "../../core/client/api.ts";
import { splitAddress, withHost } from "../../core/platform/address.ts";
import { CERTIFICATE_FILES } from "../../core/tls/certificates.ts";
import { KvError } from "../../core/platform/errors.ts";
import { parseLoginToken, passwordOfEnvironment } from "../../core/platform/password.ts";
import { environment, systemClock, systemRandom } from "../../core/platform/system.ts";
import { readTextFile } from "../../core/platform/text_input.ts";
import { bytesFromBinary } from "../../core/platform/bytes.ts";
import type { Endpoint } from "../../core/remote/endpoint.ts";
import type { Redis } from "../../core/workload/redis.ts";

/** How often each port is asked for its count of local reads, which begins anew when its server restarts. */
const SAMPLE_MS = 1000;
/** The most gets in flight at one port. Each has a connection, and opening many would make a slow port slower still. */
const GETS_IN_FLIGHT_MAX = 8;

/** Spreads commands over the ports at random. */
export class RedisPorts implements Disposable {
  readonly #stopSampling: () => void;

  private constructor(private readonly pools: readonly FrontEndPool[]) {
    this.#stopSampling = systemClock.every(SAMPLE_MS, () => void this.#sample());
  }

  /**
   * Opens the ports of --redis. Without that flag it opens those of all nodes if any node has `reads: followers`, and
   * otherwise resolves with undefined. `probeKey` is written, read at each port, and deleted.
   */
  static async open(context: Context, probeKey: string): Promise<RedisPorts | undefined> {
    const named = context.flags.text("redis");
    const given = named === undefined ? undefined : endpointsIn(named);
    const client = await context.connect();
    const pools: FrontEndPool[] = [];
    for (const endpoint of given ?? await discover(client, context)) {
      const pool = new FrontEndPool(withClusterCa(endpoint, context), context.config.timeoutMs);
      try {
        await pool.checkSameCluster(client, probeKey);
        await pool.sampleLocalReads();
        pools.push(pool);
      } catch (error) {
        pool[Symbol.dispose]();
        if (given !== undefined || !(error instanceof KvError)) {
          for (const each of pools) each[Symbol.dispose]();
          throw error;
        }
        context.io.err(`warning: no reads are checked at ${pool.address}: ${error.message}. See --redis`);
      }
    }
    return pools.length === 0 ? undefined : new RedisPorts(pools);
  }

  use<T>(act: (redis: Redis) => Promise<T>): Promise<T> {
    return this.#pick().use(act);
  }

  /** Resolves with the key's value, with null if it has none, or with undefined if the port gives no answer. */
  async get(key: string): Promise<string | null | undefined> {
    const pool = this.#pick();
    if (pool.inFlight >= GETS_IN_FLIGHT_MAX) return undefined;
    return await pool.use((redis) => redis.send("GET", key))
      .then((reply) => reply === null ? null : String(reply), () => undefined);
  }

  /** A line for each port, with what it has answered, and how many reads its node has served as a follower. */
  async summary(): Promise<string[]> {
    await this.#sample();
    return this.pools.map(({ address, answered, unanswered, localReads }) =>
      `Redis port ${address}: ${answered} answered, ${unanswered} not answered, ` +
      `${localReads} reads served locally as a follower`
    );
  }

  [Symbol.dispose](): void {
    this.#stopSampling();
    for (const pool of this.pools) pool[Symbol.dispose]();
  }

  #pick(): FrontEndPool {
    return this.pools[systemRandom.below(this.pools.length)]!;
  }

  async #sample(): Promise<void> {
    await Promise.all(this.pools.map((pool) => pool.sampleLocalReads()));
  }
}

/**
 * Parses the value of --redis: addresses separated by commas, which share the scheme and the login before the first.
 * The error does not quote the value, which may hold a password.
 */
function endpointsIn(text: string): Endpoint[] {
  const url = isUrl(text) ? text : `redis://${text}`;
  const [, start = "", hosts = ""] = /^(.*@|.*?\/\/)(.*)$/s.exec(url) ?? [];
  try {
    const endpoints = hosts.split(",").map((host) => endpointOf(start + host, new FlagValues([], {})));
    if (endpoints.every(({ kind, database }) => kind === "redis" && !database)) return endpoints;
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
  }
  throw new UsageError(
    "--redis needs HOST:PORT, or redis:// or rediss:// and then [USER:PASSWORD@]HOST[:PORT]. " +
      "Further HOST:PORT may follow, after commas",
  );
}

/** Returns the Redis ports of all nodes, with this process's own login, or none if no follower serves reads. */
async function discover(client: Client, { config }: Context): Promise<Endpoint[]> {
  await client.ring();
  const { servers } = await client.status().catch(unlessRefused) ?? { servers: [] };
  const nodes = servers.filter(({ reply }) => reply?.redis !== undefined);
  const areReaders = await Promise.all(nodes.map((node) => servesAsFollower(client, node)));
  if (!areReaders.includes(true)) return [];
  const hasTls = config.tls !== "off";
  return nodes.map(({ address, reply }) => {
    const url = `${hasTls ? "rediss" : "redis"}://${withHost(reply!.redis!, splitAddress(address).host)}`;
    return { ...endpointsIn(url)[0]!, ...loginOfEnvironment(hasTls) };
  });
}

async function servesAsFollower(client: Client, { address }: ServerStatus): Promise<boolean> {
  const settings = await client.admin.settings(address).catch(unlessRefused);
  return settings?.values.some(({ name, value }) => name === "reads" && value === "followers") === true;
}

/** A server may be down, and a user may lack the right to ask. Neither stops the check. */
function unlessRefused(error: unknown): undefined {
  if (!(error instanceof KvError)) throw error;
  return undefined;
}

function loginOfEnvironment(hasTls: boolean): Pick<Endpoint, "user" | "password"> {
  const token = hasTls ? environment("KV_TOKEN") : undefined;
  const login = token === undefined ? undefined : parseLoginToken(token);
  if (login === undefined) return { user: undefined, password: token ?? passwordOfEnvironment() };
  const textOf = (binary: string) => new TextDecoder().decode(bytesFromBinary(binary));
  return { user: textOf(login.name), password: textOf(login.password) };
}

/** With `rediss://`, the CA of the cluster's certificates is trusted. */
function withClusterCa(endpoint: Endpoint, { config }: Context): Endpoint {
  const ca = endpoint.tls && config.tls !== "off" && readTextFile(`${config.tls}/${CERTIFICATE_FILES.ca}`);
  return ca ? { ...endpoint, tls: { ca } } : endpoint;
}
