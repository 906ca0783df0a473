/** Bugs of the shell at a terminal. */

import { type Mutant, mutantsOf } from "./mutant.ts";

export const COMMAND_LINE_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("commands", { test: "tests/unit/commands/shell_history_test.ts" }, [[
    "shell: the history takes every line",
    "shell/history.ts",
    " && !hasSecret(line)",
    "",
    "a password is in a file",
  ]]),
  ...mutantsOf("commands", { test: "tests/unit/commands/shell_terminal_test.ts" }, [[
    "shell: Ctrl-C does not reach del --prefix",
    "keys.ts",
    "bytesOf(prefix), { signal: stop.signal }",
    "bytesOf(prefix)",
    "all keys are deleted",
  ], [
    "shell: Tab sees only the keys that it shows",
    "shell/completion.ts",
    "if (keys.length === KEYS_SHOWN_MAX) {",
    "if (false) {",
    "a key is completed past other keys",
  ], [
    "shell: Enter ends any search by running the entry",
    "shell/editor.ts",
    'key === "enter" && !isShown ? "cancel" : key',
    "key",
    "a line runs that was not shown",
  ]]),
];
