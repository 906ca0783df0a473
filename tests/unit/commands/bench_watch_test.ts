/** The watch of `kv bench check`. */

import { assertEquals } from "@std/assert";
import { Background } from "../../../commands/bench/background.ts";
import type { Recorder } from "../../../commands/bench/recorder.ts";
import { checkWatchEvents } from "../../../core/check/watches.ts";
import type { Client } from "../../../core/client/api.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { systemClock as clock, systemRandom as random } from "../../../core/platform/system.ts";

/** What the checker says of an acknowledged put of `p-0` that a watch with these events has not reported. */
async function reasonAfter(types: readonly string[]): Promise<string | undefined> {
  const marker = { type: "delete", version: 9, key: new TextEncoder().encode("p-end-0") };
  const client = {
    async *watch() {
      yield* [...types.map((type) => ({ type })), marker];
    },
    lock: () => Promise.reject(new KvError("unavailable", "no lock")),
    ring: () => Promise.resolve({ settings: { msn: 1 } }),
    putMany: () => Promise.resolve(),
  } as unknown as Client;
  const recorder = { nowUs: 0, list: () => Promise.resolve() } as unknown as Recorder;
  const background = new Background(recorder, client, "p", ["p-0"], { clock, random });
  const { byKey, readyAt } = await background.end(client);
  const put = {
    client: "c1",
    request: { kind: "put", value: "1" },
    answer: { kind: "written", version: 5, existed: false },
    callAt: 1,
    returnAt: 2,
  } as const;
  return checkWatchEvents([put], byKey.get("p-0") ?? [], readyAt, Infinity);
}

Deno.test("bench check: a gap excuses a key that has no other event, and nothing else does", async () => {
  assertEquals(await reasonAfter(["ready", "gap"]), undefined);
  assertEquals(await reasonAfter(["ready"]), "version 5 was never reported");
});
