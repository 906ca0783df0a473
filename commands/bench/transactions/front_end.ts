/** The connections of `kv bench check --transactions` to a Redis front end. */

import { type Context, FlagValues, UsageError } from "../../framework/command.ts";
import { endpointOf, isUrl } from "../../import/endpoint_flags.ts";
import type { Endpoint } from "../../../core/remote/endpoint.ts";
import { RedisConnection } from "../../../core/remote/redis/connection.ts";
import { RedisError } from "../../../core/remote/redis/error.ts";
import type { Redis } from "../../../core/workload/redis.ts";
import type { Client } from "../../../core/client/api.ts";
import { CERTIFICATE_FILES } from "../../../core/platform/certificates.ts";
import { binaryFromText } from "../../../core/platform/bytes.ts";
import { KvError, messageOf } from "../../../core/platform/errors.ts";
import { readTextFile } from "../../../core/platform/text_input.ts";

/** The timeout for a reply of the front end, which answers within 5 s even during a failover. */
const SILENCE_MS_MAX = 10_000;

/** A pool of connections to a Redis front end. A connection that has had an error is replaced. */
export class FrontEndPool implements Disposable {
  readonly #idle: RedisConnection[] = [];
  readonly #endpoint: Endpoint;

  /**
   * Creates a pool for `address`, which is HOST:PORT or a URL with a login. With `rediss://`, the CA of the cluster's
   * certificates is trusted.
   */
  constructor(address: string, { config }: Pick<Context, "config">) {
    const endpoint = parsed(isUrl(address) ? address : `redis://${address}`);
    const ca = endpoint.tls && config.tls !== "off" && readTextFile(`${config.tls}/${CERTIFICATE_FILES.ca}`);
    this.#endpoint = ca ? { ...endpoint, tls: { ca } } : endpoint;
  }

  /**
   * Throws unless the front end belongs to the client's cluster. One of another cluster would make a correct history
   * look wrong.
   */
  async checkSameCluster(client: Client, key: string): Promise<void> {
    await client.put(key, "probe", { ttlMs: 60_000 });
    const connection = await this.#open();
    this.#idle.push(connection);
    const found = await connection.send("GET", binaryFromText(key)).finally(() => client.delete(key));
    if (found === null) {
      throw new UsageError(`--redis ${connection.address} is no front end of the cluster at --addr`);
    }
  }

  async use<T>(act: (redis: Redis) => Promise<T>): Promise<T> {
    const connection = this.#idle.pop() ?? await this.#open();
    const send: Redis["send"] = (...words) =>
      connection.send(...words.map(binaryFromText)).catch((error) => {
        const isNotDone = error instanceof RedisError && error.kind === "TRYAGAIN";
        throw new KvError(isNotDone ? "unavailable" : "outcome-unknown", messageOf(error));
      });
    try {
      const result = await act({ send });
      this.#idle.push(connection);
      return result;
    } catch (error) {
      connection[Symbol.dispose]();
      throw error;
    }
  }

  [Symbol.dispose](): void {
    for (const connection of this.#idle.splice(0)) connection[Symbol.dispose]();
  }

  #open(): Promise<RedisConnection> {
    return RedisConnection.open(this.#endpoint, this.#endpoint, SILENCE_MS_MAX);
  }
}

/** Parses the URL of --redis. The error does not quote the URL, which may hold a password. */
function parsed(url: string): Endpoint {
  try {
    const endpoint = endpointOf(url, new FlagValues([], {}));
    if (endpoint.kind === "redis" && !endpoint.database) return endpoint;
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
  }
  throw new UsageError(
    "--redis needs HOST:PORT, or redis:// or rediss:// and then [USER:PASSWORD@]HOST[:PORT]",
  );
}
