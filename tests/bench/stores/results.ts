/** The figures of a comparison, and their tables. */

import { type Figures, percentile } from "../failover/figures.ts";
import { markdownTable, rounded } from "../report.ts";
import { ALL_SERVERS, ROLES } from "./store.ts";
import {
  BUSIEST_WRITES,
  type Group,
  NO_SYNC,
  otherOf,
  OWN_CLIENTS,
  subjectsOf,
  type Workload,
} from "./workloads.ts";

export const FAILOVER = "failover after `kill -9` of the owner (s)";

const cpuName = (role: string) => `CPU, ${role} (us)`;
const LATENCIES = ["p50 (ms)", "p99 (ms)"];
const CPU_USERS = ["client", ...ROLES, ALL_SERVERS];
/** What is measured beside the rate. CPU time and log bytes are per operation. */
const DETAILS = [...LATENCIES, ...CPU_USERS.map(cpuName), "log bytes"];
const WRITE_CPU_ROWS = new Map(
  ["client", "owner", "each follower"].map((role) => [role, `CPU time per write: ${role} (us)`]),
);

/** One run of one workload on one store. CPU time and log bytes are per operation. */
export interface Sample {
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** By role, the client included. */
  readonly cpuUs: Figures;
  readonly logBytes: number;
}

export class Results {
  /** By the store's name: for each round, the figures by the names of their rows. */
  readonly #rounds = new Map<string, Record<string, number>[]>();

  /** `titles`: of the stores, by name. */
  constructor(private readonly titles: ReadonlyMap<string, string>) {}

  /** Rounds count from 0. */
  set(store: string, round: number, row: string, value: number | undefined): void {
    if (!this.#rounds.has(store)) this.#rounds.set(store, []);
    if (Number.isFinite(value)) (this.#rounds.get(store)![round] ??= {})[row] = value!;
  }

  add(store: string, round: number, workload: Workload, sample: Sample): void {
    const { perSecond, p50Ms, p99Ms, cpuUs, logBytes } = sample;
    this.set(store, round, workload.title, perSecond);
    const details = [p50Ms, p99Ms, ...CPU_USERS.map((role) => cpuUs[role]), logBytes];
    DETAILS.forEach((name, i) => this.set(store, round, `${workload.title}: ${name}`, details[i]));
    if (workload !== BUSIEST_WRITES) return;
    for (const [role, row] of WRITE_CPU_ROWS) this.set(store, round, row, cpuUs[role]);
  }

  /** Every round, by the store's title. */
  json(): string {
    const entries = [...this.#rounds].map(([store, rounds]) => [this.titles.get(store), rounds]);
    return JSON.stringify(Object.fromEntries(entries));
  }

  /** Both layouts, the rates of each group, and the details, each with the medians of all rounds. */
  markdown(groups: readonly Group[]): string {
    return [
      this.#layouts(groups),
      ...groups.flatMap((group) => [this.#rates(group), this.#cpuTimes(group)]),
      this.#details(groups),
    ]
      .filter((table) => table !== "").join("\n\n");
  }

  #values(store: string | undefined, row: string): number[] {
    return (this.#rounds.get(store ?? "") ?? []).flatMap((figures) => figures[row] ?? []);
  }

  #cell(store: string | undefined, row: string): string {
    const values = this.#values(store, row);
    return values.length === 0 ? "" : rounded(percentile(values, 50));
  }

  /** A share is the median of the rounds' ratios, because the two runs of a round are close in time. */
  #share(store: string | undefined, baseline: string | undefined, row: string): string {
    const ours = this.#values(store, row);
    const theirs = this.#values(baseline, row);
    const shares = ours.slice(0, theirs.length).map((rate, round) => rate / theirs[round]!);
    if (shares.length === 0) return "";
    const [median, least, most] = [percentile(shares, 50), Math.min(...shares), Math.max(...shares)]
      .map((share) => share.toFixed(2));
    return `${median} (${least} to ${most})`;
  }

  #fastest(stores: readonly string[], row: string): string | undefined {
    const rate = (store: string) => percentile(this.#values(store, row), 50);
    return stores.filter((store) => this.#values(store, row).length > 0).sort((a, b) => rate(b) - rate(a))[0];
  }

  #layouts(groups: readonly Group[]): string {
    const rows = groups.flatMap(({ layouts, baselines, workloads }) =>
      workloads.flatMap(({ title }) => {
        const fastest = this.#fastest(baselines, title);
        if (layouts === undefined || fastest === undefined) return [];
        const ours = [layouts.single, layouts.sharded]
          .flatMap((store) => [this.#cell(store, title), this.#share(store, fastest, title)]);
        return [[
          title,
          ...ours,
          this.#cell(fastest, title),
          this.titles.get(fastest)!,
          this.#cell(NO_SYNC, title),
        ]];
      })
    );
    const head = [
      "single slot",
      "× baseline",
      "137 slots",
      "× baseline",
      "baseline",
      "which is",
      "Redis, no sync",
    ];
    return table(["per second", ...head], rows, 1);
  }

  #rates(group: Group): string {
    const latencies = group.workloads.filter(({ showsLatency }) => showsLatency)
      .flatMap(({ title }) => LATENCIES.map((name) => `${title}: ${name}`));
    const more = group.name === OWN_CLIENTS.name ? [...WRITE_CPU_ROWS.values(), FAILOVER] : latencies;
    const names = [...group.workloads.map(({ title }) => title), ...more];
    const has = (store: string, row: string) => this.#values(store, row).length > 0;
    const stores = group.stores.filter((store) => names.some((row) => has(store, row)));
    // With --against, the other version takes the baseline's place.
    const baselinesOf = (store: string) =>
      stores.includes(otherOf(store)) ? [otherOf(store)] : group.baselines;
    const shared = stores.filter((store) =>
      stores.includes(otherOf(store)) ||
      (subjectsOf(group).includes(store) && group.baselines.some((each) => stores.includes(each)))
    );
    const rows = names.filter((row) => stores.some((store) => has(store, row))).map((row) => [
      row,
      ...stores.map((store) => this.#cell(store, row)),
      ...shared.map((store) =>
        more.includes(row) ? "" : this.#share(store, this.#fastest(baselinesOf(store), row), row)
      ),
    ]);
    const head = [
      ...stores.map((store) => this.titles.get(store)!),
      ...shared.map((store) =>
        `${this.titles.get(store)}: × ${stores.includes(otherOf(store)) ? "other" : "baseline"}`
      ),
    ];
    return table([group.title, ...head], rows, 1);
  }

  /** The CPU time of all servers, and that of the group's first store as a multiple of each other one's. */
  #cpuTimes({ comparesCpu, title, stores, workloads }: Group): string {
    const names = workloads.map((workload) =>
      [workload.title, `${workload.title}: ${cpuName(ALL_SERVERS)}`] as const
    );
    const [subject, ...others] = stores.filter((store) =>
      names.some(([, row]) => this.#values(store, row).length > 0)
    );
    if (!comparesCpu || subject === undefined) return "";
    const rows = names.map(([name, row]) => [
      name,
      this.#cell(subject, row),
      ...others.flatMap((other) => [this.#cell(other, row), this.#share(subject, other, row)]),
    ]);
    const head = others.flatMap((other) => [this.titles.get(other)!, "the first, as a multiple"]);
    return table([`${title}: CPU time of all servers (us)`, this.titles.get(subject)!, ...head], rows, 1);
  }

  #details(groups: readonly Group[]): string {
    const rows = groups.flatMap(({ stores, workloads }) =>
      workloads.flatMap(({ title }) =>
        stores.filter((store) => this.#values(store, title).length > 0).map((store, i) => [
          i === 0 ? title : "",
          this.titles.get(store)!,
          ...[title, ...DETAILS.map((name) => `${title}: ${name}`)].map((row) => this.#cell(store, row)),
        ])
      )
    );
    return table(["workload", "store", "per second", ...DETAILS], rows, 2);
  }
}

function table(head: readonly string[], rows: readonly string[][], textColumns: number): string {
  return rows.length === 0 ? "" : markdownTable(head, rows, textColumns);
}
