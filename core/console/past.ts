/** The cluster's last hour, put together from its statuses and from what its servers remember. */

import type { ClusterEvent, History } from "./api.ts";
import { areMachines } from "../health/cluster_view.ts";
import { eventsOf } from "./events.ts";
import { LostMasters } from "./lost_masters.ts";
import { Series, STEP_MS, stepAt, STEPS } from "./series.ts";
import type { ClusterStatus, ServerStatus } from "../client/api.ts";
import { HISTORY_MS, layoutOf, Layouts } from "../cluster/history.ts";
import { membersOf, type Ring } from "../ring/ring.ts";
import type { HistoryReply } from "../../proto/gen/kv/v1/history.ts";
import type { StatusReply } from "../../proto/gen/kv/v1/kv.ts";

const EVENTS_MAX = 200;
/** The longest break between two statuses that the charts bridge. After a longer one they have a gap. */
const GAP_MS = 65_000;

/** A node that is in the ring, or has been within the hour. */
interface KnownNode {
  address: string;
  /** The name that the node reports, or undefined until it has answered. */
  name: string | undefined;
  /** The node's colour in the charts, which {@link Past.assignColors} sets once. No two nodes have the same. */
  color: number | undefined;
  readonly series: Series;
}

export class Past {
  readonly lostMasters = new LostMasters();
  #layouts = new Layouts();
  #ring: Ring | undefined;
  /** The nodes of the last hour, by ID. */
  readonly #nodes = new Map<string, KnownNode>();
  /** Whether each server answered the last status request, by address. */
  #answered = new Map<string, boolean>();
  /** The moments at which servers stopped or resumed answering, oldest first. The ring does not show those. */
  #sightings: { readonly atMs: number; readonly address: string; readonly answers: boolean }[] = [];
  #lastMs = -Infinity;
  #isMachines = false;

  /** Records a status of the cluster. `atMs` is when the servers were asked. */
  addStatus({ ring, servers }: ClusterStatus, atMs: number): void {
    if (ring === undefined) return;
    if (ring.clusterId !== this.#ring?.clusterId) {
      this.#layouts = new Layouts();
      this.#ring = undefined;
    }
    // A server's own memory of this ring, if it arrives, has an earlier time than this sighting.
    if (ring.version !== this.#ring?.version) this.#layouts.add(layoutOf(ring, this.#ring, atMs), atMs);
    this.#ring = ring;
    this.#isMachines = areMachines(servers);
    this.#meet(ring, servers, atMs);
    const sinceMs = atMs - this.#lastMs > GAP_MS ? atMs : this.#lastMs;
    const followers = servers.flatMap(({ reply }) => reply?.followers ?? []).filter(({ transfer }) =>
      !transfer
    );
    const lags = Map.groupBy(followers, ({ node }) => node?.id);
    for (const { reply } of servers) {
      const series = this.#seriesOf(reply);
      if (reply === undefined || series === undefined) continue;
      this.#addTraffic(reply, reply, atMs);
      const lag = Math.max(0, ...(lags.get(reply.node?.id) ?? []).map(({ lag }) => lag));
      series.addGauges({ lag, storedBytes: reply.storedBytes, freeBytes: reply.freeBytes }, sinceMs, atMs);
    }
    if (this.#isMachines) {
      // The master of a machine comes and goes with its node.
      this.#noteAnswers(servers.filter(({ sync }) => sync !== undefined), atMs);
    } else {
      this.lostMasters.note(servers, atMs);
      this.#noteAnswers([...servers, ...this.lostMasters.all], atMs);
    }
    this.#lastMs = atMs;
  }

  /**
   * Merges in the history that one server has kept: earlier states of the ring, and its traffic. `status` is that
   * server's.
   */
  addMemory(status: StatusReply, memory: HistoryReply, atMs: number): void {
    for (const { agoMs, ...layout } of memory.layouts) {
      this.#layouts.add({ ...layout, atMs: atMs - agoMs }, atMs);
    }
    this.#addTraffic(status, memory, atMs);
  }

  /**
   * Gives new nodes the lowest free colours, in the order in which they joined, so that all servers mostly choose the
   * same ones. Call it after {@link addMemory}.
   */
  assignColors(): void {
    const layouts = this.#layouts.all;
    const newcomers = [...this.#nodes].filter(([, { color }]) => color === undefined).map(([id, node]) => ({
      node,
      joined: layouts.findIndex(({ members }) => members.some(({ ref }) => ref?.id === id)),
      label: `${node.name} ${node.address}`,
    }));
    const taken = new Set(this.#nodes.values().map(({ color }) => color));
    let color = 0;
    for (const { node } of newcomers.sort((a, b) => a.joined - b.joined || (a.label < b.label ? -1 : 1))) {
      while (taken.has(color)) color++;
      node.color = color++;
    }
  }

  /** The name of the node's data directory. Machines, and nodes that would share a name, go by their addresses. */
  nameOf(id: string | undefined, address: string): string {
    if (this.#isMachines) return address;
    const name = this.#nodes.get(id ?? "")?.name;
    const isUnique = this.#nodes.values().filter((node) => node.name === name).take(2).toArray().length === 1;
    return name !== undefined && isUnique ? name : address;
  }

  colorOf(id: string): number {
    return this.#nodes.get(id)?.color ?? 0;
  }

  /** The events of the last hour, newest first. */
  events(nowMs: number): ClusterEvent[] {
    const seen = this.#sightings.map(({ atMs, address, answers }): ClusterEvent => {
      const id = this.#nodes.entries().find(([, node]) => node.address === address)?.[0];
      const name = this.nameOf(id, address);
      return {
        atMs,
        kind: answers ? "up" : "down",
        text: `${name} ${answers ? "answers again" : "stopped answering"}`,
      };
    });
    const told = eventsOf(
      this.#layouts.all,
      ({ ref, address }) => this.nameOf(ref?.id, address),
      this.#isMachines,
      this.#ring?.settings.hash === "crc16" ? "shard" : "slot",
    );
    return [...told, ...seen].filter(({ atMs }) => atMs >= nowMs - HISTORY_MS)
      .sort((a, b) => a.atMs - b.atMs).slice(-EVENTS_MAX).reverse();
  }

  /** Returns each node's measures for the charts, from the time step `from` on. */
  history(from: number, nowMs: number): History {
    const last = stepAt(nowMs);
    const oldest = last - STEPS;
    const first = Math.min(last, Math.max(from, oldest));
    const nodes = [...this.#nodes].flatMap(([id, { address, color, series }]) =>
      color === undefined
        ? []
        : [{ id, name: this.nameOf(id, address), color, columns: series.columns(first, last) }]
    );
    return { stepMs: STEP_MS, first, last, oldest, nodes };
  }

  #seriesOf(reply: StatusReply | undefined): Series | undefined {
    return this.#nodes.get(reply?.node?.id ?? "")?.series;
  }

  #addTraffic(status: StatusReply, { traffic }: Pick<HistoryReply, "traffic">, atMs: number): void {
    const process = { incarnation: status.node?.incarnation ?? 0, uptimeMs: status.uptimeMs };
    if (traffic !== undefined) this.#seriesOf(status)?.addTraffic(traffic, process, atMs);
  }

  #meet(ring: Ring, servers: readonly ServerStatus[], atMs: number): void {
    const names = new Map(servers.map(({ reply }) => [reply?.node?.id, reply?.name]));
    const members = membersOf(ring);
    if (stepAt(atMs) !== stepAt(this.#lastMs)) {
      for (const [id, { series }] of this.#nodes) {
        series.forgetBefore(stepAt(atMs) - STEPS);
        if (series.isEmpty && members.every(({ ref }) => ref.id !== id)) this.#nodes.delete(id);
      }
    }
    for (const { ref: { id }, address } of members) {
      const node = this.#nodes.get(id) ??
        { address, name: undefined, color: undefined, series: new Series() };
      this.#nodes.set(id, Object.assign(node, { address, name: names.get(id) ?? node.name }));
    }
  }

  #noteAnswers(servers: readonly ServerStatus[], atMs: number): void {
    const before = this.#answered;
    this.#answered = new Map(servers.map(({ address, reply }) => [address, reply !== undefined]));
    for (const [address, answers] of this.#answered) {
      if (before.get(address) === !answers) this.#sightings.push({ atMs, address, answers });
    }
    this.#sightings = this.#sightings.slice(-EVENTS_MAX);
  }
}
