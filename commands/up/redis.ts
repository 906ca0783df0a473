/** The Redis port of `kv up`. */

import type { TlsSettings } from "../../core/host/transition.ts";
import { resolve } from "node:path";
import type { Plan, StartedCluster } from "./cluster.ts";
import type { Context, FlagValues } from "../framework/command.ts";
import { REDIS_PORT, redisAddress } from "../redis/address.ts";
import type { PortOptions } from "../../core/host/redis/port.ts";
import { isLoopback, splitAddress } from "../../core/platform/address.ts";
import type { Address } from "../../core/platform/ports.ts";
import { shellWord } from "../../core/platform/shell_word.ts";

/** Returns the address of the Redis port and whether it may move to a free one, or undefined for `--redis off`. */
function placeOf(
  flags: FlagValues,
  config: TlsSettings,
): Pick<PortOptions, "address" | "mayMove"> | undefined {
  const text = flags.text("redis");
  if (text === "off") return undefined;
  const address = redisAddress(text ?? `:${REDIS_PORT}`, flags, config);
  return { address, mayMove: text === undefined || flags.boolean("auto-port") };
}

/** Refuses a bad address, or one that is taken, before any server starts. */
export async function checkRedis({ flags, config }: Context): Promise<void> {
  const place = placeOf(flags, flags.boolean("tls") ? { ...config, tls: "on" } : config);
  if (place === undefined || place.mayMove) return;
  const { RedisPort } = await import("../../core/host/redis/port.ts");
  await new RedisPort({ ...place, config: { ...config, tls: "off" } }).checkAddress();
}

/** Opens the port, and returns the line that tells how to reach it. */
export async function openRedis(
  { config, io }: Plan,
  flags: FlagValues,
  masters: readonly Address[],
  started: StartedCluster,
): Promise<string | undefined> {
  const place = placeOf(flags, config);
  if (place === undefined) return undefined;
  const { RedisPort } = await import("../../core/host/redis/port.ts");
  const isOneProcess = !flags.boolean("zookeeper");
  const port = new RedisPort({ ...place, config, credentials: started.credentials, isOneProcess });
  started.add(() => port.close());
  await port.open(masters, started.nodes);
  started.servers.push(port.source);
  io.out(`ready redis ${port.address}\n`);
  return redisCliLine(port.address, config.tls);
}

function redisCliLine(address: Address, tls: string): string {
  const { host, port } = splitAddress(address);
  const isDefaultHost = isLoopback(address) ? host === "127.0.0.1" : /^[0:.]+$/.test(host);
  const line = `for Redis clients: redis-cli ${isDefaultHost ? "" : `-h ${host} `}-p ${port}`;
  if (tls === "off") return line;
  return `${line} --tls --cacert ${shellWord(resolve(tls, "ca.crt"))} --askpass  # a token from kv user add`;
}
