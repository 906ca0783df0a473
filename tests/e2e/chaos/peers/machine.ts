/** One of three machines, with all that chaos can do to it, and the state in which that leaves it. */

import type { Host } from "../../harness/network.ts";
import type { Peer } from "../../harness/peers.ts";
import { eventually } from "../../harness/process.ts";
import { run } from "../../harness/system.ts";
import type { Volume } from "../../harness/volume.ts";

export class Machine {
  /** A machine that is `off` is silent. One whose server has `ended` refuses connections. */
  state: "running" | "paused" | "ended" | "off" = "running";
  /** False from the loss or rollback of its directory until the cluster is whole again. */
  hasItsData = true;
  /** The machines that get none of its packets. */
  readonly blocked = new Set<Machine>();

  #isUnplugged = false;

  /** @param volume holds its directory. Without one, a power loss keeps what has not been fsynced. */
  constructor(readonly peer: Peer<Host>, readonly volume: Volume | undefined) {}

  get name(): string {
    return this.#host.name;
  }

  get isUnplugged(): boolean {
    return this.#isUnplugged;
  }

  get isDown(): boolean {
    return this.state === "ended" || this.state === "off";
  }

  start(): void {
    this.#enter("running");
    this.peer.start();
  }

  /** Sends SIGTERM, and waits for the end. */
  async stop(): Promise<void> {
    this.#enter("ended");
    await this.peer.stop();
  }

  /** Kills only kv, which has to take its ZooKeeper along. */
  async kill(): Promise<void> {
    this.#enter("ended");
    await this.peer.kill();
  }

  pause(): void {
    this.#enter("paused");
    this.#host.signal("SIGSTOP");
  }

  resume(): void {
    this.#enter("running");
    this.#host.signal("SIGCONT");
  }

  /** No peer or client is told that its connection has ended. */
  async losePower(): Promise<void> {
    this.#host.signal("SIGSTOP");
    this.#enter("off");
    this.volume?.cutPower();
    this.#host.dropConnections();
    await this.#killAll();
    this.volume?.restorePower();
  }

  /** Cuts it off from its peers and from the clients. */
  unplug(): void {
    this.#isUnplugged = true;
    this.#enter(this.state);
  }

  plugIn(): void {
    this.#isUnplugged = false;
    this.#enter(this.state);
  }

  block(other: Machine): void {
    this.blocked.add(other);
    this.#host.block(other.#host);
  }

  unblock(other: Machine): void {
    if (this.blocked.delete(other)) this.#host.unblock(other.#host);
  }

  /** Copies its directory as of one moment, as a snapshot of its volume does. It must be running. */
  takeSnapshot(): void {
    this.pause();
    Deno.mkdirSync(this.#snapshot, { recursive: true });
    Deno.removeSync(this.#snapshot, { recursive: true });
    run("cp", "--archive", this.#data, this.#snapshot);
    this.resume();
  }

  /** It must be down. */
  async loseDirectory(): Promise<void> {
    await this.#killAll();
    this.hasItsData = false;
    Deno.removeSync(this.#data, { recursive: true });
    run("sync", "--file-system", this.peer.directory);
  }

  /** It must be down. */
  async restoreSnapshot(): Promise<void> {
    await this.loseDirectory();
    run("cp", "--archive", this.#snapshot, this.#data);
    run("sync", "--file-system", this.peer.directory);
  }

  /** The directory of its quarantined replicas. */
  get aside(): string {
    return `${this.#data}/node/aside`;
  }

  get #host(): Host {
    return this.peer.place;
  }

  get #data(): string {
    return `${this.peer.directory}/kv-server`;
  }

  get #snapshot(): string {
    return `${this.peer.directory}.snapshot`;
  }

  #enter(state: Machine["state"]): void {
    this.state = state;
    if (this.#isUnplugged || state === "off") this.#host.cut();
    else this.#host.join();
  }

  async #killAll(): Promise<void> {
    await eventually(`all processes of ${this.name} end`, () => this.#host.signal("SIGKILL") === 0);
    await this.peer.kill();
  }
}

/** Whether the clients reach two connected machines that have their data. They must then be served. */
export function mustServe(machines: readonly Machine[]): boolean {
  const usable = machines.filter((each) => each.state === "running" && !each.isUnplugged && each.hasItsData);
  return usable.some((a) => usable.some((b) => a !== b && !a.blocked.has(b) && !b.blocked.has(a)));
}
