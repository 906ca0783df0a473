/** An old ring is migrated in the coordinator. */

import { assertEquals, assertRejects } from "@std/assert";
import { EmbeddedCoordinator } from "../../../core/coordination/embedded.ts";
import { translateRing, withMigratedRing } from "../../../core/upgrade/ring.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { ringFromJson, ringToJson } from "../../../core/ring/document.ts";
import { OLDEST_LEVEL } from "../../../core/ring/features.ts";
import { loadFixture } from "../../releases/fixtures.ts";
import { MemoryDisk } from "../fixtures/memory_disk.ts";

/** Two data nodes, one standby, `replicas` 1. */
const OLD = loadFixture("0.1-servers").notes["ring"]!;
const RAISED = { level: OLDEST_LEVEL, loginHistory: { isPartial: true }, tls: { stage: "only" } };
const log = (): void => {};

Deno.test("migrated ring: `replicas` becomes `copies`, and the level rises", () => {
  const { replicas, ...old } = JSON.parse(OLD);
  assertEquals([replicas, JSON.parse(translateRing(OLD)!)], [1, { ...old, copies: 2, ...RAISED }]);
  const [{ ref, address }] = old.standbys;
  const standbys = ["a", "b", "c"].map((id) => ({ ref: { ...ref, id }, address }));
  assertEquals(ringFromJson(translateRing(JSON.stringify({ ...old, standbys }))!).copies, 4);
});

Deno.test("migrated ring: a login history is kept, and a missing one counts as unknown", () => {
  const historyAt = (level: number, loginHistory?: object) => {
    const text = JSON.stringify({ ...JSON.parse(translateRing(OLD)!), level, loginHistory, tls: undefined });
    const ring = ringFromJson(text);
    assertEquals([ring.level, ring.tls?.stage], [OLDEST_LEVEL, "only"]);
    assertEquals(translateRing(text), ringToJson(ring));
    return ring.loginHistory;
  };
  assertEquals(historyAt(5)?.isPartial, true);
  assertEquals(historyAt(6), undefined);
  assertEquals(historyAt(8, { users: [{ name: "gone" }], version: 3 })?.users[0]?.name, "gone");
});

Deno.test("migrated ring: any other text is left alone", () => {
  const unknownField = JSON.stringify({ ...JSON.parse(OLD), future: 1 });
  for (const text of [translateRing(OLD)!, unknownField, "", "null", "[]", "{}", OLD.slice(0, -9)]) {
    assertEquals(translateRing(text), undefined, text);
  }
});

Deno.test("migrated ring: it waits for the old servers to stop, and is then written once", async () => {
  const coordinator = new EmbeddedCoordinator({ disk: new MemoryDisk(), log, directory: "coordinator" });
  const oldServer = await coordinator.open();
  await oldServer.ensurePath("/kv/sb");
  await oldServer.create("/kv/ring", "", "persistent");
  await oldServer.set("/kv/ring", OLD, 0);
  await oldServer.create("/kv/sb/127.0.0.1:1", "{}", "ephemeral");
  const migrating = withMigratedRing(coordinator, "/kv", log);
  await assertRejects(() => migrating.open(), KvError, "still run (127.0.0.1:1)");
  assertEquals(coordinator.read("/kv/ring")?.data, OLD);
  await oldServer.close();
  await Promise.all([migrating.open(), migrating.open(), migrating.open()]);
  const { data, stat } = coordinator.read("/kv/ring")!;
  assertEquals([data, stat.version], [translateRing(OLD), 2]);
  await coordinator.close();
});
