/** The shared reader of text: encodings, line ends, limits, and errors that name the place. */

import { assert, assertEquals, assertMatch, assertRejects, assertThrows } from "@std/assert";
import { gzipSync } from "node:zlib";
import { KvError } from "../../../core/platform/errors.ts";
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from "../../../core/platform/limits.ts";
import { isMissingFile } from "../../../core/platform/file_input.ts";
import { fileLines, readLines, readTextFile } from "../../../core/platform/text_input.ts";

const utf8 = (text: string) => Buffer.from(text);
const utf16le = (text: string) => Buffer.from(text, "utf16le");
const utf16be = (text: string) => utf16le(text).swap16();

function* chunks(bytes: Uint8Array, size: number): Generator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size);
}

function texts(stream: Iterable<Uint8Array>, bytesMax?: number): Promise<string[]> {
  return Array.fromAsync(readLines(stream, "in", bytesMax), (line) => line.text());
}

Deno.test("every encoding and line end gives the same lines, however the stream is cut", async () => {
  const lines = ["# first", "", "zoë 😀 a\ufeffb", "", "", " last "];
  for (const encode of [utf8, utf16le, utf16be]) {
    for (const end of ["\n", "\r\n", "\r"]) {
      for (const [bom, last] of [["", ""], ["\ufeff", ""], ["", end], ["\ufeff", end]]) {
        if (bom === "" && encode !== utf8) continue;
        const bytes = encode(bom + lines.join(end) + last);
        for (const size of [1, 2, 3, 5, 1000]) assertEquals(await texts(chunks(bytes, size)), lines);
      }
    }
  }
  assertEquals(await texts([]), []);
  assertEquals(await texts([utf8("a")]), ["a"]);
  assertEquals(await texts([utf8("\ufffd")]), ["\ufffd"]);
  assertEquals(await texts([utf8("\ufeffa\r\n\ufeffb\rc\n\r\nd")]), ["a", "b", "c", "", "d"]);
});

Deno.test("a line that is not UTF-8 is named, and its neighbours are read", async () => {
  const bytes = Buffer.from("one\r\n\r\ncaf\xe9\rfour\r\n", "latin1");
  for (const size of [1, 100]) {
    const lines = await Array.fromAsync(readLines(chunks(bytes, size), "menu.txt"));
    assertEquals([0, 1, 3].map((i) => lines[i]!.text()), ["one", "", "four"]);
    assertThrows(() => lines[2]!.text(), KvError, "menu.txt, line 3 is not UTF-8 text. Save it as UTF-8");
    assertEquals(lines.length, 4);
  }
});

Deno.test("what cannot be decoded is refused with one message, and never misread", async () => {
  const inputs = [
    Buffer.from("caf\xe9\n", "latin1"),
    utf16le("a: 1\n"),
    utf16be("a: 1\n"),
    utf16le("\ufeffab").subarray(0, -1),
    utf16le("\ufeffa\ud800\n"),
    // UTF-32, in both byte orders and without a mark
    ...["fffe000061000000", "0000feff00000061", "61000000"].map((hex) => Buffer.from(hex, "hex")),
    gzipSync("a: 1\n"),
  ];
  for (const bytes of inputs) {
    for (const size of [1, 100]) {
      const { message } = await assertRejects(() => texts(chunks(bytes, size)), KvError);
      assertMatch(message, /^in(, line 1)? is not UTF-8 text\. Save it as UTF-8$/);
    }
  }
});

Deno.test("the line limit is exact, ends an endless line, and admits the largest escaped entry", async () => {
  for (const size of [1, 4, 100]) {
    assertEquals(await texts(chunks(utf8("12345\r\n12345"), size), 5), ["12345", "12345"]);
    await assertRejects(
      () => texts(chunks(utf8("1\n123456\n"), size), 5),
      KvError,
      "in, line 2 has more than 5",
    );
  }
  function* endless() {
    for (;;) yield new Uint8Array(65536).fill(97);
  }
  await assertRejects(() => texts(endless()), KvError, "in, line 1 has more than");
  const line = JSON.stringify({ key: "\0".repeat(KEY_BYTES_MAX), value: "\0".repeat(VALUE_BYTES_MAX) });
  assertEquals((await texts(chunks(utf8(line), 65536)))[0]!.length, line.length);
});

Deno.test("a line is delivered before more input is read", async () => {
  function* typing() {
    yield utf8("y\n");
    throw new Error("read too far");
  }
  assertEquals((await readLines(typing(), "in").next()).value.text(), "y");
});

Deno.test("files are read whole up to a limit, or line by line", () => {
  const directory = Deno.makeTempDirSync();
  const path = `${directory}/notes`;
  try {
    assert(isMissingFile(assertThrows(() => readTextFile(path), KvError, "there is no such file")));
    assert(!isMissingFile(assertThrows(() => readTextFile(directory), KvError, "it is a directory")));
    Deno.writeFileSync(path, utf16le("\ufeffa: 1\rb: ü"));
    assertEquals(readTextFile(path, 20), "a: 1\nb: ü\n");
    assertThrows(() => readTextFile(path, 19), KvError, "has more than 19 bytes");
    assertEquals(Array.from(fileLines(path), (line) => [line.number, line.text()]), [
      [1, "a: 1"],
      [2, "b: ü"],
    ]);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});
