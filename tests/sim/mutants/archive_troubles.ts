/** Bugs by which wrong clocks, a troubled store or a flush cost an archive its moments. */

import { foundBy } from "./archiver.ts";
import type { Mutant } from "./mutant.ts";

const CLOCKS = [
  ...foundBy("clocks", "not even what has expired", [[
    "retention goes on while the clocks disagree",
    "archive/archiver/retention.ts",
    "if (storeClock.aheadOf(now.wallMs) !== 0) return;",
    "",
    "one wrong clock decides what is deleted",
  ]]),
  ...foundBy("clocks", "no history is deleted while", [[
    "retention goes by a clock that was set",
    "archive/archiver/retention.ts",
    " || now.steadyMs < instantOf(cut).steadyMs + periodMs",
    "",
    "a step deletes the history",
  ], [
    "a period of retention outlasts the step back",
    "archive/archiver/recorder.ts",
    " + (timing.stepMs ?? 0)",
    "",
    "nothing is deleted for a year",
  ]]),
  ...foundBy("clocks", "set right while the cluster is down", [[
    "retention overlooks the era before a step",
    "archive/archiver/retention.ts",
    "era.last.cut < base.cut && isYoung(era)",
    "false",
    "a base with an old time deletes young moments",
  ]]),
  ...foundBy("clocks", "restart either", [[
    "a cut does not save the slot's clock",
    "node/stream_cut.ts",
    "ownership.clocks.save();",
    "",
    "a step and a restart delete the history",
  ], [
    "a hold does not save the slots' clocks",
    "node/holds.ts",
    "this.ownership.clocks.save();",
    "",
    "a step and a restart delete the history",
  ], [
    "a follower without TTLs does not save its clocks",
    "node/expiry.ts",
    "this.ownership.clocks.save();",
    "",
    "a step and a restart delete the history",
  ]]),
  ...foundBy("clocks", "known or suspected", [[
    "a time ago goes by the owner's wrong clock",
    "archive/reading/find_time.ts",
    "if (!countsFromReader) leadsMs.add(0);",
    "leadsMs.add(0);",
    "it names an older moment",
  ]]),
  ...foundBy("clocks", "shown twice", [[
    "times stand still after a step back",
    "archive/archiver/timekeeper.ts",
    "Math.abs(stepMs) >= STEP_MS_MIN",
    "false",
    "a time names an old moment",
  ]]),
  ...foundBy("clocks", "printed time", [[
    "a printed time is rounded down",
    "archive/reading/describe.ts",
    '".000Z", "Z"',
    '/\\.\\d+Z/, "Z"',
    "it names the cut before",
  ]]),
  ...foundBy("clocks", "keep their TTLs", [[
    "a restore goes by the store's clock",
    "archive/reading/eras.ts",
    "if (storeAheadMs === 0) return [0];",
    "return [storeAheadMs];",
    "keys expire early",
  ]]),
  ...foundBy("clocks", "keep their TTLs", [[
    "a restore goes by the owner's wrong clock",
    "archive/restore/moment.ts",
    "leadMs - ownLeadMs",
    "leadMs",
    "keys expire early",
  ]]),
  ...foundBy("clocks", "keep their TTLs", [[
    "a moment before a step keeps its Unix times",
    "archive/restore/moment.ts",
    "nextBreak === undefined ? lastLeadsMs",
    "nextBreak === undefined ? leadsMs",
    "keys expire early",
  ], [
    "the deadlines of fields pass for Unix times",
    "client/snapshot/mirror.ts",
    "{ ...row, hasStoredDeadlines: true }",
    "row",
    "fields expire early",
  ]]),
];

const RECOVERY = [
  ...foundBy("recovery", "is withdrawn", [[
    "a stray round stays",
    "archive/archiver/appender.ts",
    "await this.#withdraw(stored);",
    "",
    "it passes for the head",
  ]]),
  ...foundBy("recovery", "no second archive", [[
    "a restart forgets that the directory had the archive",
    "archive/archiver/session.ts",
    " || ring().archiving?.directory === url",
    "",
    "a bare mount point gets a second archive",
  ]]),
  ...foundBy("recovery", "late mount", [[
    "a successful write is proof",
    "archive/archiver/appender.ts",
    "if (header.cut !== undefined) await this.#persist(() => this.#checkChain(header));",
    "",
    "moments go where no restore looks",
  ]]),
  ...foundBy("recovery", "raises an alarm", [[
    "a mark does not wait for the check",
    "archive/archiver/session.ts",
    "hasRead && this.#upkeep.isSound",
    "hasRead",
    "its moment cannot be restored",
  ]]),
  ...foundBy("recovery", "raises an alarm", [[
    "a cold object counts as readable",
    "archive/reading/listings.ts",
    "object.isCold ? cold(name) : undefined",
    "undefined",
    "the last moment cannot be restored",
  ]]),
  ...foundBy("recovery", "raises an alarm", [[
    "the sizes of the log are not checked",
    "archive/archiver/check.ts",
    "if (logBytes === undefined) return;",
    "return;",
    "the last moment cannot be restored",
  ]]),
  ...foundBy("recovery", "a full store is cleared", [[
    "retention waits for an append",
    "archive/archiver/upkeep.ts",
    "[this.#followCuts(), this.#makeRoom()]",
    "[this.#followCuts()]",
    "a full store stays full",
  ]]),
  ...foundBy("recovery", "without the old key", [[
    "a lost key ends the check",
    "archive/archiver/upkeep.ts",
    "if (!(error instanceof ObjectError)) throw error;",
    'if (!(error instanceof ObjectError) || error.flaw === "key") throw error;',
    "no base is taken again",
  ]]),
  ...foundBy("recovery", "only some rounds", [[
    "the check tries only the keys of the base and the head",
    "archive/archiver/check.ts",
    "head.otherKeyAt ?? 0",
    "0",
    "the last moment cannot be restored",
  ]]),
  ...foundBy("recovery", "goes on with a break", [[
    "a damaged head is continued without a full round",
    "archive/archiver/recorder.ts",
    "if (!this.#isDamaged) return;",
    "return;",
    "the archive has no break",
  ]]),
  ...foundBy("recovery", "can never work", [[
    "a store that fails counts as healthy",
    "archive/archiver/report.ts",
    "if (failure !== undefined) return [failure];",
    "",
    "the status is healthy for a minute",
  ]]),
  ...foundBy("s3", "services section", [[
    "a profile's services are ignored",
    "archive/store/s3/settings.ts",
    "section.get(setting) ?? general",
    "general",
    "data goes to another store",
  ]]),
  ...foundBy("s3", "hidden deletes", [[
    "a hidden delete counts as one",
    "archive/store/s3/s3.ts",
    'return "hidden";',
    "return;",
    "a versioned bucket grows unnoticed",
  ]]),
];

const FLUSHES = [
  ...foundBy("flushes", "no second flush", [[
    "a listing counts as a flush",
    "archive/archiver/open_round.ts",
    "if (last.count === this.before?.count && last.atMs === this.before.atMs) return;",
    "",
    "before-flush is refused",
  ]]),
  ...foundBy("flushes", "a flush in MULTI", [[
    "the record of a flush is overlooked",
    "archive/archiver/recorder.ts",
    "flush: this.#flushIn(open, timing, places.length),",
    "",
    "before-flush names an older flush",
  ]]),
  ...foundBy("flushes", "not recording", [[
    "an old cut passes for the moment before a flush",
    "archive/archiver/recorder.ts",
    "(isOverdue && mayHaveChanges) || undefined",
    "undefined",
    "the restore lacks keys",
  ], [
    "a step back hides that a cut was overdue",
    "archive/archiver/recorder.ts",
    " || stepMs < 0",
    "",
    "before-flush lacks keys",
  ]]),
  ...foundBy("flushes", "arrive after", [[
    "slots are taken to arrive in the order of their changes",
    "archive/archiver/recorder.ts",
    " || slots > 1",
    "",
    "before-flush lacks keys",
  ]]),
  ...foundBy("flushes", "few requests", [[
    "events are read one by one",
    "archive/reading/catalog.ts",
    "if (header?.earlier !== undefined) {",
    "if (false) {",
    "each mark slows all lookups",
  ], [
    "all flushes are read",
    "archive/reading/flushes.ts",
    "flushes.length === FLUSHES_MAX",
    "false",
    "each flush slows the list",
  ]]),
];

const DAMAGE = [
  ...foundBy("upkeep", "no mark is confirmed before it", [[
    "a mark ignores reported damage",
    "archive/archiver/upkeep.ts",
    " && !this.context.demand.isDamaged",
    "",
    "a confirmed mark cannot be restored",
  ]]),
  ...foundBy("upkeep", "also across a restart", [[
    "reported damage is not stored",
    "archive/archiver/base_demand.ts",
    "await writeDamageNote(this.store, through).catch(ignoreStoreError);",
    "",
    "a restart makes a damaged archive healthy",
  ]]),
];

export const ARCHIVE_TROUBLE_MUTANTS: readonly Mutant[] = [...CLOCKS, ...RECOVERY, ...FLUSHES, ...DAMAGE];
