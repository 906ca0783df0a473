import { assertEquals } from "@std/assert";
import { Fleet } from "../../sim/peers/fleet.ts";
import { assertWhole } from "./helpers.ts";

Deno.test("overload: machines that all reply slowly take none for cut off, and no link for broken", async () => {
  const fleet = new Fleet(1, { msn: 13 });
  const hosts = await fleet.found();
  const machines = hosts.map(({ machine }) => machine);
  const delay = (ms: number) => {
    for (const from of machines) for (const to of machines) fleet.around.network.slow(from.name, to.name, ms);
  };
  const alarms: string[] = [];
  fleet.onLine = (machine, text) => {
    if (/is cut off|a link is broken/.test(text)) alarms.push(`${machine}: ${text}`);
  };
  // Under load, messages wait in queues. These grow gradually, and then most round trips take over a second.
  for (const ms of [100, 200, 300, 400, 700, 400, 700, 400, 700]) {
    delay(ms);
    await fleet.pass(2000);
  }
  assertEquals(alarms, []);
  delay(0);
  await assertWhole(fleet);
});
