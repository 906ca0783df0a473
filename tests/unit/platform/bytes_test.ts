import { assertEquals } from "@std/assert";
import { bytesFromText } from "../../../core/platform/bytes.ts";

Deno.test("bytesFromText: gives UTF-8 at every length, wherever the first other character than ASCII stands", () => {
  for (const length of [0, 1, 63, 64, 65, 5000]) {
    const ascii = "a".repeat(length);
    for (const other of ["", "é", "€", "😀", "\ud800"]) {
      for (const text of [ascii + other, other + ascii]) {
        assertEquals(bytesFromText(text), new TextEncoder().encode(text));
      }
    }
  }
});
