import { assertEquals } from "@std/assert";
import { bytesFromBinary, bytesFromText, readBinary, writeBinary } from "../../../core/platform/bytes.ts";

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

Deno.test("binary strings of any length are written exactly, wherever their first high byte is", () => {
  for (const length of [79, 80, 1023, 1024, 1025, 24 << 10, 50_000]) {
    for (const ascii of [0, 10, length - 1, length]) {
      const bytes = Uint8Array.from({ length }, (_, i) => i < ascii ? i % 128 : 255 - (i - ascii) % 256);
      const into = new Uint8Array(length + 5).fill(7).subarray(2);
      writeBinary(readBinary(bytes), into, 1);
      assertEquals(into.join(), [7, ...bytes, 7, 7].join());
    }
  }
});
