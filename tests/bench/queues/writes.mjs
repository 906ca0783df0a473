/** Writes a key through each of several ioredis connections, one write at a time. Prints the time of each reply. */

import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";

const { connections, pauseMs } = JSON.parse(process.argv[2]);

async function write(connection, index) {
  const redis = new Redis(connection).on("error", () => {});
  while (true) {
    // A write that fails only lengthens the pause.
    await redis.set(`key:${index}`, "value").then(() => console.log(`${index} ${Date.now()}`), () => {});
    await sleep(pauseMs);
  }
}

await Promise.all(connections.map(write));
