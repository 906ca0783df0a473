import {
  assert,
  assertEquals,
  assertMatch,
  assertRejects,
  assertStringIncludes,
  assertThrows,
} from "@std/assert";
import { COMMANDS } from "../../../commands/program.ts";
import {
  ConfigError,
  configOf,
  defaultConfig,
  flagName,
  loadConfig,
  replicationFactor,
  settingFlags,
  settingsHelp,
} from "../../../core/platform/config.ts";
import { parseConfigFile } from "../../../core/platform/config_file.ts";
import { amount, type Setting } from "../../../core/platform/setting_kinds.ts";
import { type Config, RELATIONS, SETTING_NAMES, SETTINGS } from "../../../core/platform/settings.ts";
import { closest } from "../../../core/platform/text.ts";
import { configText } from "../../../scripts/reference/settings.ts";

function parseConfig(text: string, file: string, flags: Record<string, unknown> = {}): Config {
  const { given, problems } = parseConfigFile(text, file);
  return configOf(given, flags, problems);
}

/** The problems in a file of this text and in these flags. */
function problemsOf(text: string, flags: Record<string, unknown> = {}): readonly string[] {
  return assertThrows(() => parseConfig(text, "cfg.yaml", flags), ConfigError).problems;
}

Deno.test("config: cfg.yaml as it stands gives the defaults, and so does no file at all", () => {
  const text = configText().replaceAll(/^#(?=\w)/gm, "");
  for (const name of SETTING_NAMES) assertMatch(text, new RegExp(`^${name}: ?`, "m"));
  assertEquals(parseConfig(text, "cfg.yaml"), defaultConfig());
  assertEquals(parseConfig(configText(), "cfg.yaml"), defaultConfig());
  for (const name of SETTING_NAMES) assertEquals<unknown>(defaultConfig()[name], SETTINGS[name].default);
  for (const nothing of ["", "# only a comment\n", "---\n"]) {
    assertEquals(parseConfig(nothing, "f"), defaultConfig());
  }
});

Deno.test("config: every default is within its own bounds, and survives as a flag", () => {
  const flags = Object.fromEntries(
    SETTING_NAMES.map((name) => [flagName(name), [SETTINGS[name].default].flat().join(",")]),
  );
  // The switch --tls of kv up makes the certificates as well.
  assertEquals(Object.keys(flags).filter((name) => !name.startsWith("tls")), settingFlags("up"));
  assertEquals(parseConfig("msn: 13\nlevels: 3\n", "cfg.yaml", flags), defaultConfig());
});

Deno.test("config: replicas counts followers, and 0 allows for every standby", () => {
  const factor = (text: string, standbys: number, flags = {}) =>
    replicationFactor(parseConfig(text, "cfg.yaml", flags), standbys);
  assertEquals([factor("", 5), factor("replicas: 1", 5), factor("replicas: 100", 5)], [3, 2, 101]);
  assertEquals([factor("replicas: 0", 1), factor("replicas: 0", 5)], [3, 6]);
  assertEquals(
    [factor("replicas: 0", 5, { copies: "2" }), factor("copies: 5", 5, { replicas: "1" })],
    [2, 2],
  );
  assertStringIncludes(
    problemsOf("replicas: 1\ncopies: 3")[0]!,
    "cfg.yaml:2: copies 3 contradicts replicas 1",
  );
  for (const command of ["master", "up"]) assert(settingFlags(command).includes("replicas"));
});

Deno.test("config: a replication factor that is not set rises to minInSync", () => {
  const factor = (text: string) => replicationFactor(parseConfig(text, "cfg.yaml"), 1);
  assertEquals(["minInSync: 2", "minInSync: 4", "minInSync: 4\nreplicas: 0"].map(factor), [3, 4, 4]);
  assertEquals(["minInSync: 4\ncopies: 2", "minInSync: 4\nreplicas: 1"].map(factor), [2, 2]);
});

Deno.test("config: values may have units, quotes and any case, in the file and in flags", () => {
  const cases: [name: keyof Config, typed: string, value: unknown][] = [
    ["timeoutMs", "8000", 8000],
    ["timeoutMs", "1.5s", 1500],
    ["healAfterMs", "1h30m", 5_400_000],
    ["cacheBytesMax", "64MiB", 2 ** 26],
    ["transferBytesPerSecond", "10 MB/s", 1e7],
    ["logLevel", "WARN", "warn"],
    ["zk", "a:1,b:2", ["a:1", "b:2"]],
    ["zk", "a, zk://b:2 :3,", ["a:2181", "b:2", "127.0.0.1:3"]],
    ["tls", "OFF", "off"],
    ["waitForCopiesMs", "Never", "never"],
    ["waitForCopiesMs", "2m", 120_000],
  ];
  for (const [name, typed, value] of cases) {
    for (const line of [`${name}: ${typed}`, `${name}: "${typed}"`]) {
      assertEquals<unknown>(parseConfig(line, "f")[name], value, line);
    }
    assertEquals<unknown>(parseConfig("", "f", { [flagName(name)]: ` ${typed}\r` })[name], value);
  }
});

Deno.test("config: messages do not quote a file that may be another program's", () => {
  const files = [
    "password: hunter2\nroot: hunter2\n",
    "tls:\n  key: hunter2\n",
    "password: hunter2\n  user: x\n",
    "password: *hunter2\n",
    "password: !hunter2 x\n",
    'password: "hunter2\n',
    "zk: admin:hunter2@host:1\n",
    "hunter2\n",
  ];
  for (const text of files) assertEquals(problemsOf(text).filter((line) => line.includes("hunter2")), []);
});

Deno.test("config: a file is foreign if most keys are unknown and none is peculiar to kv", () => {
  const isForeign = (text: string) => parseConfigFile(text, "f").isForeign;
  for (
    const text of [
      "database: x\nuser: y\nlogLevel: trace",
      "databases: [a]\nuser: y",
      '{"listen": 80}',
      "kind: a\n---\nkind: b",
    ]
  ) {
    assert(isForeign(text), text);
  }
  for (
    const text of [
      "databases: 64",
      "timeoutMS: 8000",
      "tls: certs\ncolour: red",
      "zk: a:1\nuser: x\ncolour: red",
      "msn: [13",
    ]
  ) {
    assert(!isForeign(text), text);
  }
});

Deno.test("config: aliases, nesting and unknown keys cannot make the work or the message large", () => {
  const doubling = (count: number) =>
    Array.from({ length: count }, (_, i) => `k${i + 1}: &k${i + 1} [*k${i}, *k${i}]\n`).join("");
  assertStringIncludes(problemsOf(`k0: &k0 x\n${doubling(40)}`)[0]!, "more than 20 YAML aliases");
  assert(problemsOf(`k0: &k0 x\n${doubling(9)}zk: *k9`).join().length < 1000);
  assertStringIncludes(problemsOf(`zk: ${"[".repeat(100_000)}`)[0]!, "invalid YAML");
  assertEquals(problemsOf(Array.from({ length: 5000 }, (_, i) => `key${i}: 1\n`).join("")).length, 11);
});

Deno.test("config: flags override the file, and the file overrides defaults", () => {
  const text = "msn: 13\nlevels: 3\nzk:\n  - zoo1:2181\n  - zoo2:2181\n";
  const config = parseConfig(text, "cfg.yaml", {
    msn: "17",
    "session-timeout-ms": "4000",
    addr: ":9666",
    root: undefined,
  });
  assertEquals([config.msn, config.levels, config.sessionTimeoutMs, config.root], [17, 3, 4000, "/kv"]);
  assertEquals(config.zk, ["zoo1:2181", "zoo2:2181"]);
  assertEquals(parseConfig(text, "cfg.yaml", { zk: "a:1, [::1]:2" }).zk, ["a:1", "[::1]:2"]);
});

Deno.test("config: types follow the table", () => {
  const config: Config = defaultConfig();
  const level: "debug" | "info" | "warn" | "error" = config.logLevel;
  const servers: readonly string[] = config.zk;
  const msn: number = config.msn;
  assertEquals([level, servers.length, msn], ["info", 3, 137]);
});

const WRONG: [text: string, problem: string][] = [
  ["\nmsm: 13\n", 'cfg.yaml:2: there is no setting "msm"; did you mean "msn"?'],
  ["session_timeout_ms: 9\n", 'did you mean "sessionTimeoutMs"?'],
  ["__proto__: 1\n", 'cfg.yaml:1: there is no setting "__proto__"'],
  [
    "levels: 2\nmsn: 135\n",
    "cfg.yaml:2: msn 135 is neither 1 nor a prime from 13 to 1021: the nearest are 131 and 137",
  ],
  ["msn: 11\n", "cfg.yaml:1: msn 11 is neither 1 nor a prime from 13 to 1021: the nearest are 1 and 13"],
  ["msn: 1031\n", "cfg.yaml:1: msn 1031 is above 1021: give an integer from 1 to 1021"],
  ['# a\n\n"msn" : "13s"\n', 'cfg.yaml:3: msn "13s" is not an integer'],
  ["msn: 13.5\n", "cfg.yaml:1: msn 13.5 is not an integer"],
  ["msn: .nan\n", "cfg.yaml:1: msn NaN is not an integer"],
  ["msn:\n", "cfg.yaml:1: msn null is not an integer"],
  ["levels: 0\n", "cfg.yaml:1: levels 0 is below 1"],
  ["levels: 5\n", "cfg.yaml:1: levels 5 is above 4"],
  ["levels: [2]\n", "cfg.yaml:1: levels is not an integer"],
  ["valueBytesMax: 3MiB\n", 'cfg.yaml:1: valueBytesMax "3MiB" is above 2097152 (2 MiB)'],
  ["cacheBytesMax: 64M\n", "such as 64MiB or 64MB"],
  ["timeoutMs: 64MiB\n", 'timeoutMs "64MiB" is not a duration'],
  ["pingPeriodMs: -1\n", "pingPeriodMs -1 is below 10: give a number of milliseconds from 10 to 60000"],
  ["root: kv\n", 'cfg.yaml:1: root "kv" is not a path such as /kv'],
  ["root: /\n", 'cfg.yaml:1: root "/" is not a path'],
  ["root: /kv/\n", "is not a path"],
  ["root: /kv/../other\n", "is not a path"],
  ["root: 7\n", "cfg.yaml:1: root 7 is not a path"],
  ["logLevel: loud\n", 'cfg.yaml:1: logLevel "loud" is not one of debug, info, warn, error'],
  ["logLevel: 2020-01-01\n", "cfg.yaml:1: logLevel"],
  ["zk: []\n", "cfg.yaml:1: zk is not a list of HOST:PORT"],
  ["msn: 13\nzk:\n  - a:2181\n  # two\n  - b:x\n", "cfg.yaml:5: zk has an invalid entry 2"],
  ["zk:\n- a:2181\n- a\n", "cfg.yaml:3: zk has a duplicate as entry 2"],
  ["zk:\n  - a:65536\n", "cfg.yaml:2: zk has an invalid entry 1"],
  ["zk:\n  - a:0\n", "cfg.yaml:2: zk"],
  ["zk:\n  - 2181\n", "cfg.yaml:2: zk has an invalid entry 1"],
  ["msn: 13\n msn: 17\n", "cfg.yaml:2: invalid YAML: "],
  ["msn: 13\nlevels: 2\nmsn: 17\n", "cfg.yaml:3: invalid YAML: "],
  ["zk: [a\n", "invalid YAML: "],
  ["- msn\n", "cfg.yaml:1: expected settings"],
  ["# a\nmsn:13\n", 'cfg.yaml:2: expected settings, in lines such as "msn: 137"'],
  ["{msn: 12}\n", "cfg.yaml: msn 12 is neither 1 nor a prime"],
];

for (const [text, problem] of WRONG) {
  Deno.test(`config: refused ${JSON.stringify(text)}`, () => {
    const problems = problemsOf(text);
    assertEquals(problems.length, 1, problems.join("\n"));
    assertStringIncludes(problems[0]!, problem);
  });
}

Deno.test("config: a wrong flag is named as it was typed", () => {
  assertEquals(problemsOf("", { msn: "x" }), [
    '--msn: msn "x" is not an integer: give an integer from 1 to 1021',
  ]);
  assertStringIncludes(problemsOf("", { zk: "a:1,b:x" })[0]!, '--zk: zk "a:1,b:x" has an invalid entry 2');
  assertStringIncludes(problemsOf("", { "session-timeout-ms": "soon" })[0]!, "--session-timeout-ms: ");
  assertStringIncludes(problemsOf("", { "log-level": ["info", "warn"] })[0]!, "--log-level: ");
});

Deno.test("config: a good flag does not hide errors in the file, and all errors are reported at once", () => {
  const problems = problemsOf("msn: 12\nlevles: 2\nlevels: 9\n", { root: "kv" });
  assertEquals(problems.map((line) => line.split(" ")[0]), [
    "cfg.yaml:2:",
    "--root:",
    "cfg.yaml:1:",
    "cfg.yaml:3:",
  ]);
});

Deno.test("config: a broken relation names place, values, bound and the way out", () => {
  assertEquals(problemsOf("levels: 2\nsegmentBytes: 65536\n"), [
    "cfg.yaml:2: segmentBytes 65536 is below 1056768, which is min(keyBytesMax, 4096) + valueBytesMax + 4096 (keyBytesMax 61440 by " +
    "default, valueBytesMax 1048576 by default), because a usual record must fit into one log segment: raise " +
    "segmentBytes to 1056768 or more, or lower keyBytesMax or valueBytesMax",
  ]);
  assertStringIncludes(
    problemsOf("", { "ping-period-ms": "4000" })[0]!,
    "--ping-period-ms: timeoutMs 5000 is below 8000",
  );
});

Deno.test("config: each timeout works alone at its smallest and largest value", () => {
  assertEquals(parseConfig("timeoutMs: 100", "f").pingPeriodMs, 50);
  assertEquals(parseConfig("timeoutMs: 1h", "f").pingPeriodMs, 300);
  assertEquals(parseConfig("sessionTimeoutMs: 500", "f").callTimeoutMs, 250);
  assertEquals(parseConfig("sessionTimeoutMs: 1m", "f").registerLockMs, 120_000);
});

Deno.test("config: every relation holds at its bound and is refused one below it", () => {
  const widest: Record<string, unknown> = {
    sessionTimeoutMs: 4000,
    registerLockMs: 600_000,
    reserveBytes: 2 ** 40,
  };
  for (const { larger, smaller, least } of RELATIONS) {
    const base: Record<string, unknown> = { pingPeriodMs: 300, callTimeoutMs: 1000, ...widest };
    delete base[larger];
    const file = Object.entries(base).map(([name, value]) => `${name}: ${value}\n`).join("");
    const bound = least(
      parseConfig(file + `${larger}: ${widest[larger] ?? SETTINGS[larger].default}\n`, "cfg.yaml"),
    );
    // The bound itself may lie outside what other relations allow; then only those are named.
    const at = (value: number) => {
      try {
        parseConfig(file, "cfg.yaml", { [flagName(larger)]: value });
        return [];
      } catch (error) {
        assert(error instanceof ConfigError, String(error));
        return error.problems.filter((line) =>
          line.includes(`${larger} ${value} is below`) && line.includes(smaller[0]!)
        );
      }
    };
    assertEquals(at(bound).length, 0, `${larger} ${bound}`);
    assertEquals(at(bound - 1).length, 1, `${larger} ${bound - 1}`);
  }
});

Deno.test("config: a named file must exist; without a name there need be none", async () => {
  const directory = await Deno.makeTempDir();
  try {
    const file = `${directory}/my.yaml`;
    await assertRejects(() => loadConfig(file), ConfigError, `${file}: cannot be read`);
    Deno.writeTextFileSync(file, "# msn: 17\n");
    assertEquals(await loadConfig(file, { levels: "1" }), { ...defaultConfig(), levels: 1 });
    Deno.writeTextFileSync(file, "msn: 13\n");
    assertEquals((await loadConfig(file, { levels: "1" })).msn, 13);
    for (const encoding of ["utf8", "utf16le"] as const) {
      Deno.writeFileSync(file, Buffer.from("\ufeff# slots\rmsn: 17\r", encoding));
      assertEquals((await loadConfig(file)).msn, 17);
    }
    await assertRejects(() => loadConfig("/dev/zero"), ConfigError, "has more than 1048576 bytes");
    await assertRejects(() => loadConfig(directory), ConfigError, "cannot be read");
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});

Deno.test("config: each command has its own settings as flags, and the help describes them", () => {
  assert(settingFlags("master").includes("msn") && !settingFlags("master").includes("segment-bytes"));
  assert(settingFlags("data").includes("segment-bytes") && !settingFlags("get").includes("zk"));
  assertEquals([settingFlags("help"), settingsHelp("help")], [[], ""]);
  assertStringIncludes(settingsHelp("master"), "  --session-timeout-ms VALUE\n      ZooKeeper expires");
  assertStringIncludes(
    settingsHelp("master").replaceAll(/\s+/g, " "),
    "Integer from 1 to 1021. Default 137.",
  );
});

Deno.test("config: the commands that have settings exist", () => {
  const named = new Set(SETTING_NAMES.flatMap((name) => SETTINGS[name].commands));
  assertEquals([...named].filter((command) => !COMMANDS.has(command)), []);
});

Deno.test("config: every setting is described, has a plain name, and no line is too long", () => {
  for (const name of SETTING_NAMES) {
    const { about, form, commands }: Setting<unknown> = SETTINGS[name];
    assert(
      /^[A-Z].*\.$/.test(about) && form.length > 0 && commands.includes("up") !== name.startsWith("tls"),
      name,
    );
    assert(/^[a-z][A-Za-z]*$/.test(name), name);
  }
  for (const line of configText().split("\n")) assert(line.length <= 100, line);
});

Deno.test("config: round sizes are shown in the larger unit too", () => {
  assertEquals(["bytes", "ms"].map((unit) => amount(3 << 20, unit as "bytes" | "ms")), [
    "3145728 (3 MiB)",
    "3145728",
  ]);
  assertEquals(amount(1025, "bytes"), "1025");
});

Deno.test("suggest: near names only", () => {
  const known = ["put", "get", "dump", "status", "shell"];
  const expected = {
    pt: "put",
    Dump: "dump",
    statsu: "status",
    shel: "shell",
    "": undefined,
    frobnicate: undefined,
    xyz: undefined,
  };
  for (const [typed, name] of Object.entries(expected)) assertEquals(closest(typed, known), name, typed);
});
