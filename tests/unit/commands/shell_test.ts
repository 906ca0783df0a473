import { assert, assertEquals, assertMatch, assertStringIncludes, assertThrows } from "@std/assert";
import { UsageError } from "../../../commands/framework/command.ts";
import { program } from "../../../commands/program.ts";
import { bytesOf, oneWord } from "../../../commands/framework/io.ts";
import { OPENING, PROMPT } from "../../../commands/shell/terminal.ts";
import { splitWords, WORDS_MAX } from "../../../commands/shell/words.ts";
import { pendingScript } from "../../../commands/shell/script.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { fuzz } from "../fuzz.ts";
import { bytes, FakeClient, kv, recordingIo } from "./fake.ts";

Deno.test("the words of the opening and of the prompt", () => {
  assertEquals(
    OPENING,
    "This is a distributed key value system.\n" +
      "Supported operations include get, put, del, dump(only for debugging).\n",
  );
  assertEquals(PROMPT, "kv@ds$ ");
});

Deno.test("from a pipe: only the results", async () => {
  const { code, stdout, stderr } = await kv(
    new FakeClient(),
    ["shell", "--addr", ":9666"],
    "put a 1\nget a\n",
  );
  assertEquals([code, stdout, stderr], [0, "created\n1\n", ""]);
});

Deno.test("a session: the exact text of every result and of the dump", async () => {
  const lines = [
    "get a",
    "put a 1",
    "del a",
    "get a",
    "del a",
    "put b 2",
    "put c 3",
    "put e 4",
    "put b 2",
    "dump",
  ];
  const { stdout } = await kv(new FakeClient(), ["shell"], lines.join("\n"));
  assertEquals(
    stdout,
    `not found
created
deleted
not found
not found
created
created
created
updated
-------Data server 127.0.0.1:43309 with label 0-------
    key: c value: 3 label: 34
    key: e value: 4 label: 2

-------Data server 127.0.0.1:39755 with label 68-------
    key: b value: 2 label: 85

`,
  );
});

Deno.test("quoted keys and values, empty lines, line ends of other systems, no end of the last line", async () => {
  const input =
    'put "my key" \'a  value\'\r\n\r\n   \nget "my key"\r\nput lines "1\\n2"\nget lines\nput k ö\nget k';
  const { code, stdout } = await kv(new FakeClient(), ["shell"], input);
  assertEquals([code, stdout], [0, 'created\na  value\ncreated\n"1\\n2"\ncreated\nö\n']);
});

Deno.test("errors do not end it; the exit code is that of the first one", async () => {
  const client = new FakeClient();
  client.failing.set("x", new KvError("unavailable", "slot 7 is unavailable"));
  const result = await kv(client, ["shell"], "put x 1\nput a\nput b 2\n");
  assertEquals([result.code, result.stdout], [3, "created\n"]);
  assertEquals(result.stderr.split("\n")[0], "line 1: slot 7 is unavailable");
  assertStringIncludes(result.stderr, "Usage: kv put KEY VALUE");
});

Deno.test("from a pipe: it exits when its output is closed", async () => {
  const client = new FakeClient();
  const out = () => {
    throw new Deno.errors.BrokenPipe();
  };
  const io = { ...recordingIo("put a 1\nput b 2\n"), out };
  assertEquals(await program(["shell"], io, () => Promise.resolve(client)), 6);
  assertEquals([client.entries.size, io.stderr()], [1, ""]);
});

for (
  const [line, message] of [
    ["gte a", 'there is no command "gte"; did you mean "get"?'],
    ["exists a", 'did you mean "get"?'],
    ["up", 'there is no command "up" here'],
    ["put a", "Usage: kv put KEY VALUE"],
    ["put a b c", "needs quotes"],
    ["get", "Usage: kv get KEY"],
    ["dump all", "Usage: kv dump"],
    ['get "a', 'the closing " is missing'],
    ['get ""', "the key is empty"],
  ] as const
) {
  Deno.test(`wrong input: ${line}`, async () => {
    const { code, stdout, stderr } = await kv(new FakeClient(), ["shell"], line + "\n");
    assertEquals([code, stdout], [2, ""]);
    assertStringIncludes(stderr, message);
  });
}

Deno.test("all commands work on keys as they do outside, and only unquoted words with two dashes are flags", async () => {
  const client = new FakeClient();
  const lines = [
    'put -a "--ttl" --ttl 30s',
    "kv get -a",
    'put "\\xff" -',
    'get "\\xff"',
    "add n 2",
    "add n -5",
    "list",
    "count",
    "get n x -a",
    "del --prefix n --yes",
  ];
  const { code, stdout } = await kv(client, ["shell"], lines.join("\n"));
  assertEquals(
    [code, stdout.split("\n")],
    [0, [
      "created",
      "--ttl",
      "created",
      "-",
      "2",
      "-3",
      "-a\t--ttl",
      "n\t-3",
      '"\\xff"\t-',
      "3",
      "n\t-3",
      "x: not found",
      "-a\t--ttl",
      "1 deleted",
      "",
    ]],
  );
});

Deno.test("exit leaves, help lists all operations", async () => {
  const client = new FakeClient();
  const { code, stdout } = await kv(client, ["shell"], "help\nexit\nput a 1\n");
  assertEquals([code, client.entries.size], [0, 0]);
  for (const form of ["get KEY...", "put KEY VALUE", "del KEY", "dump", "help [COMMAND]", "exit"]) {
    assertStringIncludes(stdout, `  ${form}`);
  }
});

Deno.test("a line that is not UTF-8 is refused with its number, the others are done, and a BOM in a value is kept", async () => {
  const client = new FakeClient();
  const input = new Uint8Array([...bytes("put a 1\nput b "), 0xff, ...bytes("\nget a\nput c '\uFEFFx'\n")]);
  const { code, stdout, stderr } = await kv(client, ["shell"], input);
  assertEquals([code, stdout], [2, "created\n1\ncreated\n"]);
  assertStringIncludes(stderr, "line 2: skipped, because it is not UTF-8");
  assertEquals((await client.get("c"))?.value, bytes("\uFEFFx"));
  const first = await kv(new FakeClient(), ["shell"], "\uFEFFput a 1\n");
  assertEquals([first.code, first.stdout], [0, "created\n"]);
});

Deno.test("an endless line is not read without bound", async () => {
  const io = { ...recordingIo(), stdin: () => endless() };
  const code = await program(["shell"], io, () => Promise.resolve(new FakeClient()));
  assertEquals(code, 2);
  assertMatch(io.stderr(), /line 1 has more than 12952576 bytes/);
});

async function* endless(): AsyncGenerator<Uint8Array> {
  for (let piece = 0; piece < 20; piece++) yield await Promise.resolve(new Uint8Array(1 << 20).fill(97));
}

const bytesIn = (line: string) => splitWords(line).map(({ text }) => bytesOf(text));

for (
  const [line, words] of [
    ["", []],
    ["   \t ", []],
    [" #it's a comment", []],
    ["put a 1 # it's one too", ["put", "a", "1"]],
    ["put #a #", ["put", "#a", "#"]],
    ['put "#" 1', ["put", "#", "1"]],
    ["put a 1", ["put", "a", "1"]],
    ["  put\ta   1  ", ["put", "a", "1"]],
    ["put \"my key\" 'a value'", ["put", "my key", "a value"]],
    ["put \"\" ''", ["put", "", ""]],
    ['"a\\nb\\t\\"\\\\\\\'"', ["a\nb\t\"\\'"]],
    ["'a\\nb'", ["a\\nb"]],
    ["it's a\\b x\"y", ["it's", "a\\b", 'x"y']],
    ["größe 🙂 '漢 字'", ["größe", "🙂", "漢 字"]],
    ["put \uFEFFa 'b'\u3000c\uFEFF", ["put", "\uFEFFa", "b", "c\uFEFF"]],
  ] as const
) {
  Deno.test(`words of ${JSON.stringify(line)}`, () => assertEquals(bytesIn(line), words.map(bytes)));
}

Deno.test("escapes make any bytes", () => {
  assertEquals(bytesIn('"\\x00\\xfFz"'), [new Uint8Array([0, 255, 122])]);
});

for (
  const [line, message] of [
    ['put "a', 'the closing " is missing'],
    ["put 'a\"", "the closing ' is missing"],
    ['put "a"b', "a space is missing after the closing quote in column 7"],
    ['put "\\q"', "there is no escape \\q"],
    ['put "\\x1"', "there is no escape \\x"],
    ['put "a\\', 'the closing " is missing'],
  ] as const
) {
  Deno.test(`${line} is refused: ${message}`, () => {
    assertThrows(() => splitWords(line), UsageError, message);
  });
}

Deno.test("the exit code of a script: the first error, else a failed condition, else the last command", async () => {
  const codes = {
    "get a\nput a 1": 0,
    "put a 1\nget b\n\n# done\nquit": 1,
    "put a 1\nput a 2 --if-absent\nget a": 1,
    "del a --if-version 9\nput\nput a 1": 2,
    "# only\rSET a 1\r?\rGET a\r": 0,
  };
  for (const [script, code] of Object.entries(codes)) {
    assertEquals((await kv(new FakeClient(), ["shell"], script)).code, code, script);
  }
});

Deno.test("the value `not found` differs from a missing key", async () => {
  const { stdout } = await kv(new FakeClient(), ["shell"], "put a 'not found'\nget a\nget b");
  assertEquals(stdout, 'created\n"not found"\nnot found\n');
});

Deno.test("a line with its own address or settings gets its own client", async () => {
  const opened: [string | undefined, number, FakeClient][] = [];
  const io = recordingIo("put a 1\nput b 2 --addr :2\nput c 3 --timeout-ms 2s\nput d 4");
  await program(["shell", "--addr", ":1", "--timeout-ms", "9s"], io, ({ timeoutMs }, addresses) => {
    opened.push([addresses, timeoutMs, new FakeClient()]);
    return Promise.resolve(opened.at(-1)![2]);
  });
  assertEquals(
    opened.map((
      [addresses, timeoutMs, { entries, closed }],
    ) => [addresses, timeoutMs, [...entries.keys()], closed]),
    [[":1", 9000, ["a", "d"], true], [":2", 9000, ["b"], true], [":1", 2000, ["c"], true]],
  );
});

Deno.test("a huge line gets a short error", async () => {
  const lines = {
    ["x".repeat(1e6)]: "there is no command",
    [`put a "${"x".repeat(8e6)}"`]: "an argument has more than 2097152 bytes",
    [`put a "\\n${"x".repeat(2 ** 21)}"`]: "an argument has more than 2097152 bytes",
    ["x ".repeat(4e6)]: `more than ${WORDS_MAX} words`,
  };
  for (const [line, message] of Object.entries(lines)) {
    const io = recordingIo(line, 65536);
    assertEquals(await program(["shell"], io, () => Promise.resolve(new FakeClient())), 2);
    assertStringIncludes(io.stderr(), message);
    assert(io.stderr().length < 200);
  }
});

Deno.test("kv up has a script only if its input has a command", async () => {
  for (const input of ["", "\n \n# nothing\n"]) {
    assertEquals(await pendingScript(recordingIo(input)), undefined);
  }
  const unreadable = new ReadableStream<Uint8Array>({ pull: (stream) => stream.error(new Error("EBADF")) });
  assertEquals(await pendingScript({ ...recordingIo(), stdin: () => unreadable }), undefined);
  const script = await pendingScript(recordingIo("# first\nput a 1\nget a"));
  assertEquals(await Array.fromAsync(script!, (line) => [line.number, line.text()]), [
    [2, "put a 1"],
    [3, "get a"],
  ]);
});

Deno.test("fuzz: any line is split or refused, and printed words are read back exactly", async () => {
  const pieces = [
    ..."\"'\\#- \tx0fn=ö😀\ufeff\u202e\x1b\0\u00a0",
    "\\x",
    "\\xff",
    "put ",
    "get ",
    "add ",
    "--ttl ",
    "--",
  ];
  await fuzz(1000, async (random) => {
    const piecesOf = (count: number) =>
      Array.from({ length: count }, () => pieces[random.below(pieces.length)]).join("");
    const line = ["", "put ", "add ", "get ", "list "][random.below(5)] + piecesOf(random.below(20));
    const { code, stdout, stderr } = await kv(new FakeClient(), ["shell"], `\n\n\n\n${line}`);
    assert(code <= 2, stderr);
    assertEquals(/[^\P{Cc}\n\t]|\u202e/u.exec(stdout + stderr), null);
    const values = [bytes(piecesOf(random.below(6))), random.bytes(random.below(6)), bytes(piecesOf(1))];
    assertEquals(bytesIn(`get ${values.map(oneWord).join(" ")}`).slice(1), values);
  });
});
