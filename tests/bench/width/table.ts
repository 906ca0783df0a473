/** The rows of `bench width`. */

import { times } from "../meter/loads.ts";
import type { Layout } from "./deployment.ts";
import { type Load, VALUE } from "./load.ts";
import * as native from "./native_loads.ts";
import * as redis from "./redis_loads.ts";

/** Rows that run one after the other on the same servers. */
export interface Section {
  readonly title: string;
  readonly layout: Layout;
  /** Whose CPU time counts: that of the servers, or of the programs that a load runs. */
  readonly counts: "servers" | "programs";
  readonly loads: Readonly<Record<string, Load>>;
}

const FIELDS = times(20, (n) => `${n} ${VALUE}`).join(" ");
const string = (n: number) => `SET scan:${n} ${VALUE}`;

const STRINGS = {
  "GET": redis.plain("GET", 40_000),
  "SET": redis.plain("SET", 20_000),
  "GET, pipelines of 16": redis.plain("GET", 200_000, { depth: 16 }),
  "SET, pipelines of 16": redis.plain("SET", 60_000, { depth: 16 }),
  "SET, one client": redis.plain("SET", 1500, { clients: 1 }),
};

const ON_EVERY_SERVER = {
  "PUBLISH to 500": redis.fanOut(1),
  "stream: add, read by 8, ack": redis.consumers(1, 1500),
  "SCAN, a key": redis.scan(string, "SCAN CURSOR COUNT 100"),
  "SCAN and UNLINK, a key": redis.scan(string, "SCAN CURSOR COUNT 100", { unlinks: true }),
};

export const SECTIONS: readonly Section[] = [{
  title: "kv server",
  layout: "kv server",
  counts: "servers",
  loads: {
    "an idle second": redis.idleSecond,
    "GET, 100 a second": redis.paced("GET started"),
    "SET, 100 a second": redis.paced("SET started 1"),
    "GET": STRINGS.GET,
    "GET beside 5,000 idle connections": redis.besideIdleConnections(STRINGS.GET),
    "a second with 5,000 idle connections": redis.besideIdleConnections(redis.idleSecond),
    "connect, AUTH, GET, close": redis.churn("GET started"),
    "connect, a library's greeting, close": redis.churn(
      "CLIENT SETINFO LIB-NAME a",
      "SELECT 0",
      "INFO",
      "QUIT",
    ),
    "a BRPOP that times out, of 500": redis.blockedUntilTimeout,
    ...ON_EVERY_SERVER,
    "PUBLISH to 500, pipelines of 16": redis.fanOut(16),
    "stream: the same by hundreds": redis.consumers(100, 20_000),
    "stream: XAUTOCLAIM, an entry": redis.claims,
    "mass expiry, a string": redis.expiry(50_000, (key) => `SET ${key} ${VALUE}`),
    "mass expiry, a hash of 20": redis.expiry(20_000, (key) => `HSET ${key} ${FIELDS}`),
    "SCAN MATCH, a key": redis.scan(string, "SCAN CURSOR MATCH *:123* COUNT 1000"),
    "HSCAN, a field": redis.scan((n) => `HSET big field:${n} ${n}`, "HSCAN big CURSOR COUNT 100"),
    "ZSCAN, a member": redis.scan((n) => `ZADD big ${n} member:${n}`, "ZSCAN big CURSOR COUNT 100"),
  },
}, {
  title: "kv up",
  layout: "kv up",
  counts: "servers",
  loads: { "an idle second": redis.idleSecond, ...STRINGS, ...ON_EVERY_SERVER },
}, {
  title: "kv redis",
  layout: "kv redis",
  counts: "servers",
  loads: STRINGS,
}, {
  title: "native client",
  layout: "kv up",
  counts: "servers",
  loads: {
    "kv bench speed": native.benchSpeed,
    "get, 50 at a time": native.native(native.GET, 100_000, 50),
    "put, 50 at a time": native.native(native.PUT, 20_000, 50),
    "add, 50 at a time": native.native(native.ADD, 20_000, 50),
    "get, one at a time": native.native(native.GET, 3000, 1),
    "put, one at a time": native.native(native.PUT, 1000, 1),
    "a transaction on two keys": native.native(native.TRANSACTION, 500, 1),
    "list, a key": native.listing,
  },
}, {
  title: "command line",
  layout: "kv up",
  counts: "programs",
  loads: {
    "the process of kv get": native.oneCommand("get a", "GET a"),
    "the process of kv put": native.oneCommand("put a 1", "SET a 1"),
    "get in a script of kv shell": native.script("get a", "GET a"),
    "put in a script of kv shell": native.script("put a 1", "SET a 1"),
    "call in a script of kv shell": native.script("call HSET h a 1", "HSET h a 1"),
  },
}];
