/**
 * One seed on three machines. In each episode, faults overlap at random. Then they end, an operator does what the status
 * says, and the cluster must become healthy with every acknowledged key. Whatever disks are lost, the machines' old files
 * must not undo a revocation.
 */

import type { Health } from "../../../core/health/health.ts";
import { messageOf } from "../../../core/platform/errors.ts";
import type { SimDisk } from "../world/disk.ts";
import { Fleet, type Host, layoutOfSeed } from "./fleet.ts";
import { checkStillRevoked, OLD_FILE, revoke } from "./logins.ts";
import { Operator } from "./operator.ts";
import { nodeAddress } from "./server.ts";

const EPISODES = 3;
/** An operator runs a command only when the status has named it so many times in a row. */
const PATIENCE = 8;
/** Failovers, and the checks of links, take less time than this. */
const SETTLING_MS = 15_000;
const QUARANTINE = /quarantined/;

/** Resolves with the violations. */
export async function runPeersSeed(seed: number, onTrace?: (line: string) => void): Promise<string[]> {
  const fleet = new Fleet(seed, { ...layoutOfSeed(seed), waitForCopiesMs: 5000 }, onTrace);
  try {
    await new Run(fleet).all();
  } catch (error) {
    fleet.around.violated(messageOf(error));
  }
  return fleet.violations;
}

class Run {
  readonly #hosts: Host[];
  readonly #operator: Operator;
  /** An old copy of each machine's disk, from the present addresses. */
  readonly #snapshots = new Map<Host, SimDisk>();
  /** A disk was rolled back, which can lose writes. They must then be in quarantine. */
  #mayQuarantine = false;
  #moves = 0;

  constructor(private readonly fleet: Fleet) {
    fleet.directives = OLD_FILE;
    this.#hosts = fleet.add(["10.0.0.1", "10.0.0.2", "10.0.0.3"]);
    this.#operator = new Operator(fleet, [...this.#hosts]);
  }

  async all(): Promise<void> {
    const { fleet, fleet: { random } } = this;
    for (const { machine } of this.#hosts) machine.startIn(random.between(0, 3000));
    void fleet.keepWriting(this.#hosts);
    fleet.keepLooking(["old", "new"]);
    if (random.chance(0.5)) await this.#disturb();
    await this.#settle();
    await revoke(fleet, random.pick(this.#hosts));
    for (let episode = 0; episode < EPISODES && !this.#mayQuarantine; episode++) {
      for (const host of this.#hosts) {
        if (random.chance(0.5)) this.#snapshots.set(host, host.machine.disk!.copy());
      }
      await this.#episode();
      if (episode === EPISODES - 1) await this.#checkVerdict();
      await this.#settle();
      await checkStillRevoked(fleet, this.#hosts);
    }
    fleet.stopWriting();
  }

  async #episode(): Promise<void> {
    const { fleet, fleet: { random } } = this;
    const [first, second] = this.#shuffled() as [Host, Host];
    const kind = random.pick([
      "two serve",
      "one disk",
      "two disks",
      "zookeeper",
      "move",
      "rollback",
      "member",
    ]);
    fleet.around.trace(`episode: ${kind}`);
    if (kind === "two serve") return await this.#twoMustServe();
    if (kind === "member") return await this.#replaceMember(first);
    if (kind === "two disks") {
      // Until this moment all three were in sync, so the third has every write.
      fleet.wipe(first);
      fleet.wipe(second);
    }
    await this.#disturb();
    if (kind === "one disk") fleet.wipe(first);
    if (kind === "zookeeper") {
      for (const host of this.#shuffled().slice(random.below(3))) {
        if (random.chance(0.5)) fleet.loseZooKeeperData(host);
        else fleet.damageVoterList(host);
      }
    }
    if (kind === "move") this.#moveAll();
    if (kind === "rollback") this.#rollBack(first);
    await this.#disturb();
  }

  /** While the faults are still in force, the verdict must agree with a probe of every slot. */
  async #checkVerdict(): Promise<void> {
    await this.fleet.pass(SETTLING_MS);
    const wrong = await this.fleet.wrongVerdict(this.#hosts);
    if (wrong !== undefined) throw new Error(wrong);
  }

  /** Faults that lose no data. They stay in force when it returns. */
  async #disturb(): Promise<void> {
    const { fleet, fleet: { random, around: { network } } } = this;
    for (let left = random.below(7); left > 0; left--) {
      const [{ machine }, { machine: other }] = this.#shuffled() as [Host, Host];
      random.pick([
        () => machine.kill("power"),
        () => machine.kill("process"),
        () => machine.start(),
        () => this.#hosts.forEach((host) => host.machine.start()),
        () => this.#hosts.forEach((host) => host.machine.kill("power")),
        () => machine.process?.paused ? machine.resume() : machine.pause(),
        () => fleet.isolate(random.pick(this.#hosts)),
        () => network.cut(machine.name, other.name),
        () => fleet.narrow(random.pick(this.#hosts)),
        () => fleet.elections.forgetIdleConnections(),
        () => network.healAll(),
      ])();
      await fleet.pass(random.pick([50, 500, 2000, 6000, 15_000]) * random.number());
    }
  }

  /** Liveness: whatever has happened to the third machine, two that are connected and have their data take writes. */
  async #twoMustServe(): Promise<void> {
    const { fleet, fleet: { random } } = this;
    const [third, ...two] = this.#shuffled() as [Host, Host, Host];
    const how = random.pick([
      "killed",
      "wiped",
      "isolated",
      "narrowed",
      "paused",
      "absent after a power loss",
    ]);
    if (random.chance(0.5)) fleet.elections.forgetIdleConnections();
    if (how === "isolated") fleet.isolate(third);
    else if (how === "narrowed") fleet.narrow(third);
    else if (how === "paused") third.machine.pause();
    else if (how === "wiped") fleet.wipe(third);
    else third.machine.kill("power");
    if (how === "absent after a power loss") {
      for (const { machine } of two) machine.kill("power");
      for (const { machine } of two) machine.startIn(random.between(0, 5000));
    }
    if (!await fleet.write(two)) throw new Error(`two machines take no write while the third is ${how}`);
  }

  /** A machine joins at a new address, and another is drained. Faults hit both steps, and the flags follow afterwards. */
  async #replaceMember(leaving: Host): Promise<void> {
    const operator = this.#operator;
    const [added] = operator.add(1) as [Host];
    this.#hosts.push(added);
    await this.#disturb();
    this.#endFaults();
    await operator.settle();
    await operator.drain(leaving);
    await this.#disturb();
    this.#endFaults();
    await operator.untilRetired(leaving);
    leaving.machine.kill("power");
    leaving.machine.retired = true;
    this.#hosts.splice(this.#hosts.indexOf(leaving), 1);
    await operator.settle();
    for (const host of this.#hosts) host.peers = this.#hosts.map(({ address }) => address);
    this.#snapshots.clear();
    void this.fleet.keepWriting(this.#hosts);
  }

  #moveAll(): void {
    this.#moves++;
    const addresses = this.#hosts.map((_, i) => `10.1.${this.#moves}.${i + 1}`);
    for (const [i, host] of this.#shuffled().entries()) {
      host.machine.kill("power");
      host.address = addresses[i]!;
      host.peers = addresses;
    }
    this.#snapshots.clear();
    void this.fleet.keepWriting(this.#hosts);
  }

  #rollBack(host: Host): void {
    const snapshot = this.#snapshots.get(host);
    if (snapshot === undefined) return;
    host.machine.kill("power");
    host.machine.disk!.putBack(snapshot);
    this.#mayQuarantine = true;
  }

  #endFaults(): void {
    const { fleet } = this;
    fleet.around.trace("the faults end");
    fleet.around.network.healAll();
    for (const { machine } of this.#hosts) {
      machine.resume();
      machine.start();
    }
  }

  async #settle(): Promise<void> {
    const { fleet } = this;
    this.#endFaults();
    let named = 0;
    const { problems } = await fleet.untilStatus(this.#hosts, "healthy", async (health) => {
      const command = this.#commandOf(health);
      named = command === undefined ? 0 : named + 1;
      if (command !== undefined && named % PATIENCE === 0) await command();
      return health.problems.every(({ what }) => QUARANTINE.test(what));
    });
    const lost = await fleet.lostKeys(this.#hosts);
    if (lost.length > 0 && !(this.#mayQuarantine && problems.length > 0)) {
      throw new Error(`${lost.length} acknowledged keys are lost, from ${lost[0]} on`);
    }
    if (!await fleet.write(this.#hosts)) throw new Error("a healthy cluster takes no write");
  }

  /** The repair that the status names. */
  #commandOf({ problems }: Health): (() => unknown) | undefined {
    const { fleet } = this;
    const todo = problems.map((problem) => problem.todo).join(" ");
    const survivor = this.#hosts.find(({ address }) =>
      todo.includes(`kv admin recover ${nodeAddress(address)} `)
    );
    if (survivor !== undefined) return () => fleet.recover(survivor);
    if (todo.includes("correct --peers: restart")) return () => this.#restartAll();
    if (!todo.includes("kv admin accept-ring")) return undefined;
    return () => fleet.withClient(this.#hosts, ({ admin }) => admin.acceptRing(undefined));
  }

  /** A process keeps the flags of its start, so only now do corrected ones take effect. */
  #restartAll(): void {
    for (const { machine } of this.#hosts) {
      machine.kill("process");
      machine.start();
    }
  }

  #shuffled(): Host[] {
    const left = [...this.#hosts];
    return this.#hosts.map(() => left.splice(this.fleet.random.below(left.length), 1)[0]!);
  }
}
