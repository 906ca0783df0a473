/** `kv bench check` against a running cluster. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { eventually, KvProcess, runKv, TempDirectory } from "./harness/process.ts";

Deno.test("kv bench check", async (t) => {
  await using directory = await TempDirectory.make();
  await using up = new KvProcess(["up", "--addr", "127.0.0.1:", "--dir", `${directory.path}/cluster`]);
  const addr = await up.ready("master");
  await up.errorLine(/^kv is ready/);
  const words = ["bench", "check", "--addr", addr, "--rate", "300"];
  const check = (...args: string[]) => runKv([...words, "--seconds", "2", ...args]);
  /** Runs until the history has so many acknowledged puts, and ends it with a signal. */
  const checkUntil = async (puts: number, history: string, ...args: string[]) => {
    await using run = new KvProcess([...words, "--seconds", "600", "--history", history, ...args]);
    const written = () => Deno.readTextFileSync(history).match(/"put".*"written"/g)?.length ?? 0;
    await eventually(`${puts} puts`, () => run.hasEnded || written() >= puts);
    run.signal("SIGINT");
    return { code: await run.ended(), out: run.out, err: run.err };
  };

  await t.step("two runs at once pass, also one that a signal ends, and leave nothing", async () => {
    const history = `${directory.path}/run.jsonl`;
    const [first, second] = await Promise.all([
      checkUntil(100, history, "--keys", "200", "--output", "json"),
      check("--keys", "20", "--clients", "3"),
    ]);
    assertEquals(first.code, 0, first.err);
    assertEquals(second.code, 0, second.err);
    assertMatch(second.out, /\nlinearizable: yes\nverdict: passed\n$/);
    const verdict = JSON.parse(first.out);
    // Ten keys more are numbers to add to.
    assertEquals([verdict.verdict, verdict.keys, verdict.unread, verdict.lost], ["passed", 210, 0, 0]);
    // A watch may skip some changes in a failover.
    assert(verdict.operations >= 100 + 210 && verdict.told > 50, first.out);
    const verified = await runKv(["bench", "check", "--verify", history, "--output", "json"]);
    assertEquals([verified.code, JSON.parse(verified.out)], [0, verdict], verified.err);
    assertEquals((await runKv(["dump", "--addr", addr])).out.match(/key: check-/g), null);
  });

  await t.step("transactions pass, through transact and a Redis front end, and leave nothing", async () => {
    const history = `${directory.path}/transactions.jsonl`;
    const redis = await up.ready("redis");
    const run = await check("--transactions", "--redis", redis, "--output", "json", "--history", history);
    assertEquals(run.code, 0, run.out + run.err);
    const report = JSON.parse(run.out);
    assertEquals([report.verdict, report.strictlySerializable], ["passed", "yes"]);
    for (const way of ["transact", "get and put", "list", "MULTI", "WATCH", "script", "MGET", "command"]) {
      assert(report.outcomes[way].done > 0, run.out);
    }
    const verified = await runKv(["bench", "check", "--verify", history, "--output", "json"]);
    assertEquals([verified.code, JSON.parse(verified.out)], [0, report], verified.err);
    assertEquals((await runKv(["dump", "--addr", addr])).out.match(/key: check-/g), null);
  });

  await t.step("no server replies: exit code 3", async () => {
    const { code, out } = await runKv(["bench", "check", "--addr", "127.0.0.1:1", "--timeout-ms", "700"]);
    assertEquals([code, out], [3, ""]);
  });

  await t.step("a history with a lost write: exit code 1, and the operations that show it", async () => {
    const history = `${directory.path}/lost.jsonl`;
    await Deno.writeTextFile(
      history,
      `{"client":"c1","key":"a","request":"put","value":"1","answer":"written","version":1,"existed":false,"callUs":0,"returnUs":9}
{"client":"c2","key":"a","request":"get","answer":"absent","callUs":20,"returnUs":29}
`,
    );
    const { code, out } = await runKv(["bench", "check", "--verify", history]);
    assertEquals(code, 1);
    assertMatch(out, /\nlost: key a: .*\n {2}\[0\.\.9\] c1 put 1 .*\n {2}\[20\.\.29\] c2 get -> absent\n/);
    assertMatch(out, /\nlinearizable: no\nverdict: violated\n$/);
  });
});
