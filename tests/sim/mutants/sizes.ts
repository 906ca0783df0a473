/** Mutants of the thresholds at which a command takes another path. */

import { type Mutant, mutantsOf } from "./mutant.ts";

export const SIZE_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core/txn", { test: "tests/unit/txn/going_on_test.ts" }, [
    [
      "a sliced run may reply no more than a batch",
      "execution/run.ts",
      'limitsOf(parts, mode === "sliced" && mayBeLarge(batch.units[0]!))',
      "limitsOf(parts)",
      "a reply of 64 MB costs ten times as much as one of 32 MB",
    ],
    [
      "a reply that is too long for a batch goes straight to a worker",
      "execution/run.ts",
      "!(outcome instanceof ReplyTooLong)",
      "true",
      "a reply of 64 MB costs ten times as much as one of 32 MB",
    ],
    [
      "the copy of a long element gets no longer step",
      "execution/run.ts",
      "      this.#fuel.allowLongCopy();\n",
      "",
      "an HGET of 12 MB costs twenty times as much as one of 6 MB",
    ],
    [
      "all steps after a long copy may be long",
      "execution/run_fuel.ts",
      "    this.#stepFuelMax = this.#usualStepFuelMax;\n",
      "",
      "a script with a long argument stalls other clients again and again",
    ],
    [
      "the pages of a stopped run count as scratch pages",
      "execution/run_size.ts",
      "const fits = !isHopeless(overlay, publishedBytes) &&",
      "const fits =",
      "a COPY of 40 MB fails",
    ],
    [
      "a long search begins again in a worker",
      "execution/run.ts",
      "? workers.fuelMax : UNIT_FUEL_MAX",
      "? UNIT_FUEL_MAX : UNIT_FUEL_MAX",
      "twice the queue costs ten times as much",
    ],
    [
      "a run that outgrows a record begins again in a worker",
      "execution/run.ts",
      "if (!this.#mayBeStaged(overlay.size, overlay.bytes)) throw TOO_LARGE;",
      "throw TOO_LARGE;",
      "its work is done twice",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/txn/stored_pages_test.ts" }, [
    [
      "the collector takes the pages of a running unit",
      "node/collector.ts",
      "rows.filter(({ key }) => !this.spared.has(key))",
      "rows",
      "a large copy lacks pages",
    ],
    [
      "the collector pauses at the pages of a running unit",
      "node/collector.ts",
      "collectable.length > 0",
      "rows.length > 0",
      "a write gets -OOM although a delete has made room",
    ],
    [
      "the pages of a running unit are expected to go",
      "txn/staged/spared_garbage.ts",
      "> (this.#counts[slot] ?? 0)",
      "> 0",
      "the collector never rests, and a refusal waits for it",
    ],
    [
      "the pages of a running unit take no memory",
      "node/eviction/eviction.ts",
      "this.#quotaBeside(this.#garbage.sparedBytes)",
      "this.#quotaBeside(0)",
      "a cache evicts too late for its memory budget",
    ],
    [
      "a commit leaves its unit's pages listed as garbage",
      "txn/staged/parts.ts",
      "new Uint8Array(0)), ...deletes]",
      "new Uint8Array(0))]",
      "a large copy loses its pages",
    ],
    [
      "the pages of a unit that has ended stay spared",
      "txn/staged/holder.ts",
      "this.staged.releasePages();",
      "",
      "a failed unit's pages leak",
    ],
  ]),
  ...mutantsOf("core/keyspace", { test: "tests/unit/memory/refused_at_once_test.ts" }, [
    [
      "a difference is measured with the members that it lacks",
      "tree/stored_bytes.ts",
      "largest = Math.max(largest, leafBytes);",
      "",
      "a command that fits gets -OOM",
    ],
  ]),
  ...mutantsOf("core/keyspace", { test: "tests/unit/keyspace/pauses_test.ts" }, [
    [
      "a command on many keys or members takes one step",
      "pace.ts",
      "if (fuel <= AT_ONCE_FUEL_MAX) return",
      "if (fuel >= 0) return",
      "it begins again in a worker",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/memory/refused_at_once_test.ts" }, [
    [
      "a command that cannot fit is tried in a worker",
      "txn/execution/run.ts",
      'outcome.reason !== "out-of-memory" &&',
      "",
      "-OOM comes only after the work",
    ],
    [
      "a command is refused on a guess of its input",
      "keyspace/redis/collection.ts",
      "if (bytes > bytesMax) throw",
      "throw",
      "a COPY that fits gets -OOM",
    ],
  ]),
  ...mutantsOf("core/storage/entries", { test: "tests/unit/storage/key_index_test.ts" }, [
    [
      "a thinned chunk of the index is not packed",
      "row_numbers.ts",
      "chunk.isThin && number !== this.#filling",
      "false",
      "scattered survivors keep the memory of the peak",
    ],
    [
      "keys stay in thin slabs",
      "key_index.ts",
      "if (this.#keys.isFragmented)",
      "if (false)",
      "scattered survivors keep the memory of the peak",
    ],
  ]),
  ...mutantsOf("core/router", { test: "tests/unit/router/fruitless_test.ts" }, [
    [
      "the attempts of a long unit have no bound",
      "lane_queue.ts",
      "if (isOverdue && attempts >= FRUITLESS_ATTEMPTS_MIN) {",
      "if (false) {",
      "its client gets no reply",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/memory/guard_test.ts" }, [
    [
      "a thread starts on top of the heap's free pages",
      "platform/memory/guard.ts",
      "    this.#shrinkIfInTheWay();\n",
      "",
      "the process outgrows its container",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/memory/waiting_test.ts" }, [
    [
      "a unit on the event loop holds more than it could copy",
      "txn/execution/run.ts",
      "throw HOLDS_TOO_MUCH;",
      ";",
      "its next step outgrows the container",
    ],
    [
      "a very long reply waits for room for all its copies",
      "txn/execution/run.ts",
      "if (reply.length <= REPLY_BYTES_MAX) return",
      "return",
      "it gets -OOM, although a worker has room for it",
    ],
  ]),
];
