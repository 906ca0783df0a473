/** The ports of `kv server`, which lie at fixed distances from its Redis port. */

/**
 * A machine's ports if its Redis port is 6379. They move with that port, so servers whose Redis ports are less than
 * 1,000 apart share none.
 */
export const PORTS = {
  redis: 6379,
  node: 9666,
  master: 10_666,
  zooKeeper: 11_666,
  quorum: 12_666,
  election: 13_666,
} as const;
/** The amount that is subtracted from a port number that would exceed 65,535. */
const WRAP = 20_000;

export function portBeside(redisPort: number, kind: keyof typeof PORTS): number {
  const port = redisPort - PORTS.redis + PORTS[kind];
  return port > 65_535 ? port - WRAP : port;
}

/**
 * Returns the Redis port beside which `kind` has this port, as the inverse of {@link portBeside}. If two fit because
 * ports wrap, it is the lower one.
 */
export function redisPortBeside(port: number, kind: keyof typeof PORTS): number {
  return port - PORTS[kind] + PORTS.redis;
}
