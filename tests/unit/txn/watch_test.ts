/** WATCH of absent keys, on a simulated cluster. */

import { assertEquals } from "@std/assert";
import { Deletes } from "../../../core/storage/entries/deletes.ts";
import { world } from "../router/world.ts";
import { intercept } from "./spies.ts";

const CONFIGS = [{ msn: 1 }, { msn: 13 }, { msn: 13, copies: 1 }, { msn: 13, largeRows: 0 }];

/** Each delete counts for all keys of its slot, as if they shared a bucket. */
function oneBucket(): Disposable {
  const stack = new DisposableStack();
  for (const method of ["note", "lastLsn"] as const) {
    stack.use(intercept(Deletes.prototype, method, (proceed, _, args) => {
      args[2] = 0;
      return proceed();
    }));
  }
  return stack;
}

async function watching(config: Parameters<typeof world>[0]) {
  const base = await world(config);
  const { connect, run, stage, keysBeside } = base;
  const watch = async (key: string) => {
    const connection = connect();
    const watched = await run(connection.watch(key));
    return (commands: string) => run(connection.send(commands, { multi: true, watched }));
  };
  const { cluster } = stage;
  const keys = Array.from({ length: 200 }, (_, i) => `key${i}`);
  // A unit runs at the lowest slot of its keys.
  const job = keys.find((key) => cluster.slotOf(key) === cluster.slots.at(-1))!;
  const remote = keys.find((key) => stage.ownerOf(key) !== stage.ownerOf(job)) ?? "remote";
  return { ...base, watch, job, remote, neighbour: keysBeside(job, "other", 1)[0]! };
}

for (const config of CONFIGS) {
  Deno.test(`deletes of other keys leave a watched absent key unchanged: ${JSON.stringify(config)}`, async () => {
    using _ = oneBucket();
    const { call, watch, stage, job, remote, neighbour } = await watching(config);
    for (
      const [commands, reply] of [
        [`set ${job} 1`, "OK"],
        [`set ${remote} 1`, "OK"],
        [`strlen ${remote}`, "1"],
      ]
    ) {
      await call(`set ${neighbour} 1; del ${job}`);
      const exec = await watch(job);
      await call(`del ${neighbour}`);
      await stage.pass(2000);
      assertEquals(await exec(commands!), reply, commands);
    }
  });

  Deno.test(`a watched key that has come and gone has changed: ${JSON.stringify(config)}`, async () => {
    const { call, watch, job, remote } = await watching(config);
    for (const commands of [`set ${job} 1`, `set ${remote} 1`, `strlen ${remote}`]) {
      const exec = await watch(job);
      await call(`set ${job} 1; del ${job}`);
      const laterExec = await watch(job);
      assertEquals([await exec(commands), await laterExec(`exists ${job}`)], ["aborted", "0"]);
    }
  });
}

Deno.test("a WATCH that meets an uncommitted delete or an expired key ignores later deletes too", async () => {
  using _ = oneBucket();
  const { call, connect, watch, stage, client, run } = await watching({ msn: 1 });
  await run(client.databases.pauseExpiry(60_000));
  await call("mset deleted 1 other 1; set expired 1 px 1");
  await stage.pass(100);
  void connect().send("del deleted");
  const execs = [await watch("deleted"), await watch("expired")];
  await call("del other");
  for (const exec of execs) assertEquals(await exec("set result 1"), "OK");
});
