import { assertEquals } from "@std/assert";
import { bytesFromBinary, bytesFromText } from "../../../core/platform/bytes.ts";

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

Deno.test("bytesFromBinary: gives one byte per character at every length, wherever one is not ASCII", () => {
  for (const length of [0, 1, 63, 64, 65, 5000]) {
    const ascii = "a".repeat(length);
    for (const other of ["", "\0", "\x80", "\xff\xff"]) {
      for (const text of [ascii + other, other + ascii]) {
        assertEquals(bytesFromBinary(text), Uint8Array.from(text, (each) => each.charCodeAt(0)));
      }
    }
  }
});
