/** The loads of `bench width` that use the Redis port. */

import { setTimeout as sleep } from "node:timers/promises";
import { times } from "../meter/loads.ts";
import type { Command, Pipeline } from "../sweep/pipeline.ts";
import type { Deployment } from "./deployment.ts";
import { eachOf, fill, type Load, repeated, VALUE } from "./load.ts";

const KEYS = 20_000;
const SCANNED = 50_000;
/** A server compiles, and checks its files, for some time after its start. */
const SETTLED_MS = 60_000;
const IDLE_SECONDS = 5;
/** The measurement of an expiry begins this long before it, so that little of the wait counts. */
const EXPIRY_LEAD_MS = 2000;

/** GETs or SETs of random keys, from `redis-benchmark`. */
export function plain(command: "GET" | "SET", count: number, { clients = 50, depth = 1 } = {}): Load {
  const words = [command, "key:__rand_int__", ...command === "SET" ? [VALUE] : []];
  const flags = `-q -c ${clients} -P ${depth} -r ${KEYS}`.split(" ");
  return async (on) => {
    if (command === "GET") await fill(on, KEYS, (n) => `SET key:${`${n}`.padStart(12, "0")} ${VALUE}`);
    const total = on.scaled(count);
    return () => on.tool("redis-benchmark", [...flags, "-n", `${total}`, ...words]).then(() => total);
  };
}

export const idleSecond: Load = async (on) => {
  await sleep(Math.max(0, on.startedMs + SETTLED_MS - performance.now()));
  return repeated(IDLE_SECONDS, () => sleep(1000));
};

async function connections(on: Deployment, count: number, first: Command): Promise<Pipeline[]> {
  const clients: Pipeline[] = [];
  while (clients.length < count) {
    clients.push(on.pipeline());
    await clients.at(-1)!.call(first);
  }
  return clients;
}

export function besideIdleConnections(load: Load): Load {
  return (on) => connections(on, 5000, "PING").then(() => load(on));
}

export function paced(command: Command): Load {
  return (on) => {
    const client = on.pipeline();
    return repeated(200, () => client.call(command).then(() => sleep(10)));
  };
}

export function fanOut(depth: number): Load {
  return async (on) => {
    const subscribers = await connections(on, 500, "SUBSCRIBE news");
    const publisher = on.pipeline();
    const messages = { bytes: new Uint8Array(), commands: depth };
    const publish = () =>
      Promise.all([
        ...subscribers.map((subscriber) => subscriber.send(messages)),
        publisher.call(...times(depth, () => `PUBLISH news ${VALUE}`)),
      ]);
    return eachOf(depth, repeated(on.scaled(100), publish));
  };
}

/** Each connection logs in, sends the commands one by one, and closes. */
export function churn(...commands: Command[]): Load {
  return async (on) => {
    await on.pipeline().call("ACL SETUSER app on >password-of-app ~* &* +@all");
    return repeated(on.scaled(3000), async () => {
      using client = on.pipeline();
      for (const command of ["AUTH app password-of-app", ...commands]) await client.call(command);
    });
  };
}

export const blockedUntilTimeout: Load = async (on) => {
  const clients = await connections(on, 500, "PING");
  const block = () => Promise.all(clients.map((client, n) => client.call(`BRPOP empty:${n % 10} empty 0.3`)));
  return eachOf(clients.length, repeated(4, block));
};

/** A producer adds `batch` entries, and waits until the eight consumers of a group have acknowledged them. */
export function consumers(batch: number, count: number): Load {
  return async (on) => {
    const producer = on.pipeline();
    await producer.call("DEL events", "XGROUP CREATE events g $ MKSTREAM");
    let round = { owed: 0, ...Promise.withResolvers<void>() };
    const consume = async (name: number) => {
      const client = await on.connection();
      const read = `XREADGROUP GROUP g ${name} COUNT ${batch} BLOCK 0 STREAMS events >`.split(" ");
      while (true) {
        const [[, entries]] = await client.send<[[string, [id: string][]]]>(...read);
        await client.send("XACK", "events", "g", ...entries.map(([id]) => id));
        round.owed -= entries.length;
        if (round.owed === 0) round.resolve();
      }
    };
    // The consumers end when their connections are closed, after the last round has resolved.
    for (let name = 0; name < 8; name++) consume(name).catch((error) => round.reject(error));
    const adds = times(batch, () => `XADD events MAXLEN ~ 10000 * data ${VALUE}`);
    const produce = () => {
      round = { owed: batch, ...Promise.withResolvers<void>() };
      return Promise.all([producer.call(...adds), round.promise]);
    };
    return eachOf(batch, repeated(on.scaled(count / batch), produce));
  };
}

export const claims: Load = async (on) => {
  await on.pipeline().call("DEL stuck", "XGROUP CREATE stuck g $ MKSTREAM");
  await fill(on, KEYS, () => `XADD stuck * data ${VALUE}`);
  await fill(on, KEYS / 500, () => "XREADGROUP GROUP g a COUNT 500 STREAMS stuck >");
  const client = await on.connection();
  return async () => {
    let cursor = "0-0";
    do [cursor] = await client.send<[string]>(
      ...`XAUTOCLAIM stuck g b 0 ${cursor} COUNT 100`.split(" "),
    ); while (cursor !== "0-0");
    return KEYS;
  };
};

/** All keys expire at the same moment. */
export function expiry(keys: number, create: (key: string) => Command): Load {
  return async (on) => {
    const client = await on.connection();
    await client.send("FLUSHALL");
    const count = on.scaled(keys);
    const beganMs = Date.now();
    await fill(on, count, (n) => create(`short:${n}`));
    // Setting the TTLs takes no longer than making the keys did.
    const dueMs = Date.now() + (Date.now() - beganMs) + 2 * EXPIRY_LEAD_MS;
    await fill(on, count, (n) => `PEXPIREAT short:${n} ${dueMs}`);
    await sleep(Math.max(0, dueMs - EXPIRY_LEAD_MS - Date.now()));
    return async () => {
      if (Date.now() > dueMs) throw new Error("the keys have expired before the server was idle");
      await sleep(dueMs - Date.now());
      while (/keys=[1-9]/.test(await client.send("INFO", "keyspace"))) await sleep(250);
      return count;
    };
  };
}

/** One whole iteration. `command` has CURSOR in the cursor's place. */
export function scan(create: (n: number) => Command, command: string, { unlinks = false } = {}): Load {
  return async (on) => {
    const client = await on.connection();
    const filled = `filled by ${create(0)}`;
    if (unlinks || await client.send("GET", filled) !== "1") {
      await client.send("FLUSHALL");
      await fill(on, SCANNED, create);
      await client.send("SET", filled, "1");
    }
    return async () => {
      let cursor = "0";
      do {
        const words = command.replace("CURSOR", cursor).split(" ");
        const [next, found] = await client.send<[string, string[]]>(...words);
        if (unlinks && found.length > 0) await client.send("UNLINK", ...found);
        cursor = next;
      } while (cursor !== "0");
      return SCANNED;
    };
  };
}
