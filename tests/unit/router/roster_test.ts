/** Named connections, as CLIENT LIST at other front ends sees them. */

import { assertEquals, assertThrows } from "@std/assert";
import { UserRights } from "../../../core/acl/rights.ts";
import { NamedClients } from "../../../core/node/redis/named_clients.ts";
import { MEMBER } from "../../../core/platform/ports.ts";
import { world } from "./world.ts";

const named = (id: number, name: string) => ({
  frontEnd: "one",
  id,
  name,
  addr: "a:1",
  laddr: "b:2",
  user: "",
});

Deno.test("named connections are listed at other front ends, through a failover, until they close", async () => {
  const { connect, newRouter, router, run, stage } = await world();
  const other = newRouter();
  const first = connect();
  const second = connect();
  const names = async (backend = other, frontEnd = "two") => {
    await stage.pass(2000);
    return (await run(backend.namedClients(frontEnd))).map(({ name }) => name);
  };
  first.lane.announce(named(1, "w1"));
  second.lane.announce(named(2, "w2"));
  assertEquals([await names(), await names(router, "one")], [["w1", "w2"], []]);
  const owner = stage.ownerOf("k");
  owner.kill("process");
  assertEquals(await names(), ["w1", "w2"]);
  owner.start();
  first.lane.close();
  assertEquals(await names(), ["w2"]);
  router.close();
  assertEquals(await names(), []);
});

Deno.test("only an admin sees the connections of other users, and a name cannot forge a line", () => {
  const clients = new NamedClients();
  const [ann, bob] = ["ann", "bob"].map((name) =>
    new UserRights({ name, admin: false, tokenHash: "", rules: [] })
  );
  clients.set({}, ann!, { ...named(1, "w1"), user: "bob" });
  const users = [ann!, bob!, MEMBER].map((caller) =>
    clients.list(caller, "two").clients.map(({ user }) => user)
  );
  assertEquals(users, [["ann"], [], ["ann"]]);
  assertThrows(() => clients.set({}, bob!, named(1, "x\nid=7")), Error, "printable");
});
