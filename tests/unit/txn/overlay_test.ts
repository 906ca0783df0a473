import { assert, assertEquals } from "@std/assert";
import { RowType } from "../../../core/keyspace/rows.ts";
import { Overlay } from "../../../core/txn/execution/overlay.ts";

const stringOf = (bytes: number) => ({ type: RowType.String, value: new Uint8Array(bytes), expiresAtMs: 0 });

Deno.test("overlay: a write grows the data only if it is longer than the old value, read or not", () => {
  for (const stored of [{ row: stringOf(10) }, { row: stringOf(0), unreadBytes: 10 }]) {
    const grows = [9, 10, 11].map((bytes) => {
      const overlay = new Overlay();
      overlay.noteStored(1, 0, "k", { ...stored, changedLsn: 1, pendingLsn: 0 });
      overlay.set(1, { space: 0, key: "k", row: stringOf(bytes), expired: false });
      return overlay.grows();
    });
    assertEquals(grows, [false, false, true]);
  }
});

Deno.test("overlay: of a row's former values it keeps only the one to roll back to", () => {
  const overlay = new Overlay();
  const before = Deno.memoryUsage().external;
  const write = (bytes: number) =>
    overlay.set(1, { space: 0, key: "k", row: stringOf(bytes), expired: false });
  write(7);
  overlay.savepoint();
  for (const versions of [1000, 2]) {
    for (let i = 0; i < versions; i++) write(1 << 20);
    assert(Deno.memoryUsage().external - before < 900 << 20);
    overlay.rollBack();
    assertEquals(overlay.get(1, 0, "k")?.row?.value.byteLength, 7);
  }
});
