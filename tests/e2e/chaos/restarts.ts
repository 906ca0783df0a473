/** Graceful restarts: a rolling restart, and a node that later returns with an old copy of its directory. */

import { cpSync, rmSync } from "node:fs";
import { between, type Draw, type Plan, type Scene, seconds } from "./draw.ts";
import { pause } from "../harness/process.ts";

/** On a busy machine, five nodes take so long to restart in turn. */
const LONG_MS = 60_000;

export const mayTakeLong = ({ leftMs }: Scene) => leftMs > LONG_MS;

export function restartAll(): Plan {
  return {
    description: "all nodes are restarted in turn",
    run: ({ cluster }) => cluster.restartInTurn(),
  };
}

/** Every slot has another live in-sync replica: the group has recovered, and gets no other fault meanwhile. */
export function returnOlder({ target: { name, server }, random }: Draw): Plan {
  const writesMs = between(random, 0, 5000);
  const downMs = random.below(2) === 0 ? 0 : between(random, 0, 5000);
  return {
    description: `${name} restarts, and after ${seconds(writesMs)} more is killed and back after ${
      seconds(downMs)
    } on an older copy of its directory`,
    run: async (world) => {
      if (server?.directory === undefined) throw new Error(`${name} has no directory`);
      const { directory } = server;
      const copy = `${directory}-copy`;
      await server.stop();
      cpSync(directory, copy, { recursive: true });
      server.startAgain();
      await world.recovered("copies");
      await pause(writesMs);
      await server.process.kill();
      rmSync(directory, { recursive: true });
      await Deno.rename(copy, directory);
      await pause(downMs);
      server.startAgain();
    },
  };
}
