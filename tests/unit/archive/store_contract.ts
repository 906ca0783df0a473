/** What every store must do. */

import { assert, assertEquals } from "@std/assert";
import { createOnce, type Store } from "../../../core/archive/store/store.ts";
import { bytesFromText, readBinary } from "../../../core/platform/bytes.ts";

/** The store must be empty. */
export async function checkStore(store: Store): Promise<void> {
  const text = async (name: string, bytesMax?: number) => {
    const content = await store.get(name, bytesMax);
    return content && readBinary(content);
  };
  const names = async (prefix: string, after: string, limit: number) =>
    (await store.list(prefix, after, limit)).map(({ name }) => name);
  assertEquals([await names("log/", "", 5), await text("log/1/1")], [[], undefined]);

  const writers = ["zero", "one", "two", "three"];
  const results = await Promise.all(writers.map((writer) => store.create("log/2/1", bytesFromText(writer))));
  const winners = writers.filter((_, i) => results[i]);
  assertEquals(winners, [await text("log/2/1")]);
  for (const [i, writer] of writers.entries()) {
    assertEquals(await createOnce(store, "log/2/1", bytesFromText(writer)), results[i]);
  }

  for (const name of ["log/2/2", "log/1/9", "log/3/1", "base/1"]) {
    assert(await store.create(name, bytesFromText(name)));
  }
  assertEquals([await text("base/1", 4), await text("base/1", 400)], ["base", "base/1"]);
  assertEquals(await names("log/", "", 2), ["log/1/9", "log/2/1"]);
  assertEquals(await names("log/", "log/2/1", 9), ["log/2/2", "log/3/1"]);
  assertEquals(await names("", "", 2), ["base/1", "log/1/9"]);
  const [listed] = await store.list("base/", "", 1);
  assertEquals(listed!.bytes, 6);
  assert(Math.abs(await store.nowMs() - listed!.storedMs) < 600_000);

  await store.delete("log/1/9");
  await store.delete("log/1/9");
  assertEquals([await names("log/", "", 1), await text("log/1/9")], [["log/2/1"], undefined]);
  assert(await store.create("log/1/9", new Uint8Array(0)));
  assertEquals([await text("log/1/9"), await text("log/1/9", 4)], ["", ""]);
}
