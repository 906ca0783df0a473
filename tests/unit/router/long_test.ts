/** Long commands through a router, on a simulated cluster. */

import { assertEquals, assertMatch } from "@std/assert";
import { resetScripting } from "../../../core/keyspace/redis/scripting/runtime.ts";
import { type Connection, world } from "./world.ts";

const evaluate = (connection: Connection, script: string, ...keys: string[]) =>
  connection.send("", { calls: [["eval", script, String(keys.length), ...keys]] });

Deno.test("long scripts: other keys of their slot and other scripts go on, and their state survives", async () => {
  await resetScripting();
  const { run, connect, call, keysBeside, hooks } = await world();
  const [near] = keysBeside("sum", "k", 1);
  const script = `math.randomseed(7); local first = math.random(1e6); math.randomseed(7); redis.setresp(3)
    local t = {}; for i = 1, 3000 do t[i % 100] = tostring(i % 10); pcall(error) end
    local sum = 0; for i = 1, 3e6 do sum = sum + 1 end
    redis.call('set', KEYS[1], sum)
    return {tostring(first == math.random(1e6)), tostring(redis.call('get', 'none')), t[7], tostring(coroutine.running())}`;
  const long: Connection = connect();
  const other: Connection = connect();
  const order: string[] = [];
  await call(`incr ${near}`);
  const replies = [evaluate(long, script, "sum"), long.send("incr sum")];
  void replies[0]!.then(() => order.push("long"));
  // The others start as soon as the long one is sent alone.
  hooks.sent = ({ units }) => {
    if (!units[0]?.isLong) return;
    void other.send(`incr ${near}`).then((reply) => order.push(reply));
    void evaluate(other, "math.randomseed(1) return math.random(1)", near!).then((reply) =>
      order.push(reply)
    );
  };
  assertEquals(await run(Promise.all(replies)), ["true nil 7 nil", "3000001"]);
  assertEquals(order, ["2", "1", "long"]);
});

Deno.test("long scripts: an error after a pause has its line, and a step that would outlast a lease moves to a worker", async () => {
  await resetScripting();
  const { run, connect } = await world();
  const failing = "for i = 1, 2e6 do end\nredis.call('incr', 'a', 'b')";
  assertMatch(await run(evaluate(connect(), failing)), /Wrong number of args.*user_script:2\.$/);
  const unpausable = "return pcall(function() for i = 1, 4e7 do end end)";
  assertEquals(await run(evaluate(connect(), unpausable)), "1");
  assertMatch(await run(evaluate(connect(), "coroutine.yield()")), /attempt to yield across/);
});

Deno.test("long scripts: one that touches 20,000 undeclared keys of its group runs once", async () => {
  await resetScripting();
  const { run, connect, call } = await world();
  await call("set q:a:77 x px 3600000");
  const script = `local n = 0; for i = 1, 20000 do n = n + redis.call('del', 'q:a:' .. i) end
    return {n, redis.call('incr', KEYS[1])}`;
  assertEquals(await run(evaluate(connect(), script, "q:a:runs")), "1 1");
});

Deno.test("long scripts: one may outlast the timeout", async () => {
  await resetScripting();
  const { run, connect, newRouter, hooks, stage } = await world();
  const connection = connect(newRouter({ timeoutMs: 200 }));
  await run(connection.send("set n 1"));
  const { network, clients } = stage.cluster;
  hooks.sent = ({ units }) =>
    void (units[0]?.isLong && network.slow(stage.ownerOf("n").name, clients[0]!.name, 450));
  assertEquals(
    await run(evaluate(connection, "for i = 1, 1e7 do end return redis.call('incr', KEYS[1])", "n")),
    "2",
  );
});
