/** A front end that is behind must not confirm a revocation because it does not know the user. */

import { assertEquals, assertMatch } from "@std/assert";
import { userWith } from "../../../core/acl/rules.ts";
import type { AclFile } from "../../../core/frontend/accounts.ts";
import { Fleet } from "../../sim/peers/fleet.ts";
import { loginsAt } from "../../sim/peers/logins.ts";
import { FrontWorld } from "../frontend/front_world.ts";

Deno.test("stale users: ACL DELUSER fails at a machine that is cut off, and works when it is back", async () => {
  const fleet = new Fleet(1);
  const hosts = await fleet.found();
  const [first, second, behind] = hosts;
  await fleet.untilOpen(behind);
  fleet.isolate(behind);
  await fleet.write([first, second]);
  await fleet.pass(10_000);
  assertEquals(await fleet.ask(first, "ACL SETUSER intern on >summer ~* +@all"), ["OK"]);

  const [users, reply] = await fleet.ask(behind, "ACL USERS", "ACL DELUSER intern");
  assertEquals(users, ["default"]);
  assertMatch(String(reply), /no active master/);

  fleet.around.network.healAll();
  await fleet.untilHealthy(hosts);
  assertEquals(await fleet.ask(behind, "ACL DELUSER intern nobody", "ACL DELUSER intern"), [1, 0]);
  assertEquals(await loginsAt(fleet, first, ["intern summer"]), []);
});

Deno.test("stale users: ACL LOAD compares the file with the master's users", async () => {
  const compared: string[] = [];
  const aclFile: AclFile = {
    load: (users) => Promise.resolve(void compared.push(...users.map(({ name }) => name))),
    save: () => Promise.resolve(),
  };
  const world = await FrontWorld.start({}, false, { process: { aclFile } });
  const ring = { users: [userWith("intern")] };
  Object.assign(world.frontEnd.world.accounts.anonymous!, { changeUsers: () => Promise.resolve(ring) });
  assertEquals(await world.connect().ask("acl load"), "+OK");
  assertEquals(compared, ["intern"]);
});
