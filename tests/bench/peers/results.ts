/** The figures of a comparison, and their tables. */

import { type Figures, percentile } from "../failover/figures.ts";
import { markdownTable, rounded } from "../report.ts";
import { ROLES } from "./peer.ts";
import { BUSIEST_WRITES, type Group, OWN_CLIENTS, type Workload } from "./workloads.ts";

export const FAILOVER = "failover after `kill -9` of the owner (s)";

const cpuName = (role: string) => `CPU, ${role} (us)`;
/** What is measured beside the rate. CPU time and log bytes are per operation. */
const DETAILS = ["p50 (ms)", "p99 (ms)", ...["client", ...ROLES].map(cpuName), "log bytes"];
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
  set(peer: string, round: number, row: string, value: number | undefined): void {
    if (!this.#rounds.has(peer)) this.#rounds.set(peer, []);
    if (Number.isFinite(value)) (this.#rounds.get(peer)![round] ??= {})[row] = value!;
  }

  add(peer: string, round: number, workload: Workload, sample: Sample): void {
    const { perSecond, p50Ms, p99Ms, cpuUs, logBytes } = sample;
    this.set(peer, round, workload.title, perSecond);
    const details = [p50Ms, p99Ms, ...["client", ...ROLES].map((role) => cpuUs[role]), logBytes];
    DETAILS.forEach((name, i) => this.set(peer, round, `${workload.title}: ${name}`, details[i]));
    if (workload !== BUSIEST_WRITES) return;
    for (const [role, row] of WRITE_CPU_ROWS) this.set(peer, round, row, cpuUs[role]);
  }

  /** Every round, by the store's title. */
  json(): string {
    const entries = [...this.#rounds].map(([peer, rounds]) => [this.titles.get(peer), rounds]);
    return JSON.stringify(Object.fromEntries(entries));
  }

  /** The rates of each group and the details, each with the medians of all rounds. */
  markdown(groups: readonly Group[]): string {
    return [...groups.map((group) => this.#rates(group)), this.#details(groups)]
      .filter((table) => table !== "").join("\n\n");
  }

  #values(peer: string, row: string): number[] {
    return (this.#rounds.get(peer) ?? []).flatMap((figures) => figures[row] ?? []);
  }

  #cell(peer: string, row: string): string {
    const values = this.#values(peer, row);
    return values.length === 0 ? "" : rounded(percentile(values, 50));
  }

  /** A share is the median of the rounds' ratios, because the two runs of a round are close in time. */
  #share(peer: string, baseline: string, row: string): string {
    const [ours, theirs] = [this.#values(peer, row), this.#values(baseline, row)];
    if (ours.length === 0 || theirs.length === 0) return "";
    const shares = ours.map((rate, round) => rate / theirs[round]!);
    const [median, least, most] = [percentile(shares, 50), Math.min(...shares), Math.max(...shares)]
      .map((share) => share.toFixed(2));
    return `${median} (${least} to ${most})`;
  }

  #rates(group: Group): string {
    const more = group.name === OWN_CLIENTS.name ? [...WRITE_CPU_ROWS.values(), FAILOVER] : [];
    const names = [...group.workloads.map(({ title }) => title), ...more];
    const has = (peer: string, row: string) => this.#values(peer, row).length > 0;
    const peers = group.peers.filter((peer) => names.some((row) => has(peer, row)));
    // With --against, the other version takes the baseline's place.
    const baseline = peers.find((peer) => peer.startsWith("other")) ?? group.baseline;
    const shared = peers.indexOf(baseline) > 0 ? [peers[0]!] : [];
    const rows = names.filter((row) => peers.some((peer) => has(peer, row))).map((row) => [
      row,
      ...peers.map((peer) => this.#cell(peer, row)),
      ...shared.map((peer) => more.includes(row) ? "" : this.#share(peer, baseline, row)),
    ]);
    const head = [
      ...peers.map((peer) => this.titles.get(peer)!),
      ...shared.map(() => `share of ${this.titles.get(baseline)}`),
    ];
    return table([group.title, ...head], rows, 1);
  }

  #details(groups: readonly Group[]): string {
    const rows = groups.flatMap(({ peers, workloads }) =>
      workloads.flatMap(({ title }) =>
        peers.filter((peer) => this.#values(peer, title).length > 0).map((peer, i) => [
          i === 0 ? title : "",
          this.titles.get(peer)!,
          ...[title, ...DETAILS.map((name) => `${title}: ${name}`)].map((row) => this.#cell(peer, row)),
        ])
      )
    );
    return table(["workload", "store", "per second", ...DETAILS], rows, 2);
  }
}

function table(head: readonly string[], rows: readonly string[][], textColumns: number): string {
  return rows.length === 0 ? "" : markdownTable(head, rows, textColumns);
}
