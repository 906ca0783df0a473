/** The small cluster on which a story runs, and the actions that its script can take. */

import type { DataNode } from "../../../core/node/data_node.ts";
import type { Config } from "../../../core/platform/config.ts";
import type { WorkloadClient } from "../client.ts";
import { Cluster } from "../cluster.ts";
import type { Machine, Program } from "../machine.ts";
import { quietPlan } from "../plan.ts";
import { Recorder } from "./recorder.ts";
import { SeededRandom } from "../world/random.ts";

type Request = Parameters<WorkloadClient["operate"]>[1];
type Answer = Awaited<ReturnType<WorkloadClient["operate"]>>;

/** A script for a small cluster without random faults. */
export interface Story {
  /** Names its text file, too. */
  readonly name: string;
  /** One sentence on what the story shows. */
  readonly about: string;
  readonly masters?: number;
  readonly dataNodes?: number;
  readonly standbys?: number;
  /** See `Plan`. */
  readonly wallApartMs?: number;
  readonly config?: Partial<Config>;
  readonly script: (stage: Stage) => Promise<void>;
}

const SEED = 1;

/** Carries out a script's actions. */
export class Stage {
  readonly cluster: Cluster;
  readonly recorder: Recorder;

  constructor(readonly story: Story) {
    const { masters = 2, dataNodes = 1, standbys = 2, wallApartMs = 0, config = {} } = story;
    const plan = quietPlan({ masters, dataNodes, standbys, wallApartMs, config });
    this.cluster = new Cluster(plan, new SeededRandom(SEED));
    this.recorder = new Recorder(this.cluster);
  }

  /** A heading of the text: what the script does next. */
  scene(title: string): void {
    this.recorder.write(`\n# ${title}`);
  }

  machine(name: string): Machine<Program> {
    const found = this.cluster.machines.find((machine) => machine.name === name);
    if (found === undefined) throw new Error(`the story has no machine ${name}`);
    return found;
  }

  start(...names: string[]): void {
    for (const name of names) this.machine(name).start();
  }

  /** The machine that the ring lists as the owner of the key's slot. */
  ownerOf(key: string): Machine<Program> {
    const owner = this.cluster.rings.ring?.slots[this.cluster.slotOf(key)]?.owner;
    const machine = this.cluster.machineOf(owner?.id);
    if (machine === undefined) throw new Error(`no live node owns the slot of ${key}`);
    return machine;
  }

  /** The machines in the slot's in-sync set. */
  inSync(slot: number): string[] {
    return (this.cluster.rings.ring?.slots[slot]?.isr ?? []).map(({ id }) =>
      this.cluster.machineOf(id)?.name ?? "?"
    );
  }

  async pass(ms: number): Promise<void> {
    const { scheduler } = this.cluster;
    await scheduler.runUntil(() => false, scheduler.nowMs + ms);
  }

  async until(what: string, done: () => boolean, withinMs = 20_000): Promise<void> {
    const { scheduler } = this.cluster;
    if (await scheduler.runUntil(done, scheduler.nowMs + withinMs)) return;
    throw new Error(`${this.story.name}: timed out after ${withinMs} ms waiting until ${what}`);
  }

  put(key: string, value: string): Promise<Answer> {
    return this.#operate(key, { kind: "put", value });
  }

  get(key: string): Promise<Answer> {
    return this.#operate(key, { kind: "get" });
  }

  delete(key: string): Promise<Answer> {
    return this.#operate(key, { kind: "delete" });
  }

  /** Forces the machine as the owner of every slot, like an operator who knows that all owners are dead. */
  async force(name: string): Promise<void> {
    const { ring } = this.cluster.rings;
    const { program } = this.machine(name) as Machine<DataNode>;
    const slots = ring!.slots.map(({ epoch, isrSeq }, slot) => ({ slot, epoch, isrSeq }));
    const request = { slots, node: program!.self, by: "the story", ownerIsDead: true, acceptEmpty: false };
    let done = false;
    const forced = this.cluster.clients[0]!.program!.client.admin.forceOwner(request).then(() => done = true);
    await this.until("the slots were reassigned", () => done);
    await forced;
  }

  /** Sends a request and waits for the reply. */
  async #operate(key: string, request: Request): Promise<Answer> {
    const answer = this.ask(key, request);
    let given: Answer | undefined;
    answer.then((answer) => given = answer);
    await this.until(`${request.kind} ${key} was answered`, () => given !== undefined);
    return given!;
  }

  /** Sends a request without advancing time. The reply is recorded when it arrives. */
  async ask(key: string, request: Request): Promise<Answer> {
    const { program } = this.cluster.clients[0]!;
    if (program === undefined) throw new Error("the client does not run");
    const words = request.kind === "put" ? `put ${key} = ${request.value}` : `${request.kind} ${key}`;
    this.recorder.write(`client: ${words} (slot ${this.cluster.slotOf(key)})`);
    const answer = await program.operate(key, request, 10_000);
    this.recorder.write(`client: ${words}: ${answerText(answer)}`);
    return answer;
  }
}

function answerText(answer: Answer): string {
  switch (answer.kind) {
    case "value":
      return `${answer.value}, version ${answer.version}`;
    case "written":
      return `${answer.existed ? "updated" : "created"}, version ${answer.version}`;
    default:
      return answer.kind;
  }
}

/** Plays a story and returns its text. Throws if it violates an invariant or does not finish. */
export async function play(story: Story): Promise<string> {
  const stage = new Stage(story);
  for (const line of [story.name, "=".repeat(story.name.length), story.about]) stage.recorder.write(line);
  stage.start(...stage.cluster.clients.map(({ name }) => name));
  await story.script(stage);
  const { violations } = stage.cluster;
  if (violations.length > 0) throw new Error(`${story.name}: ${violations[0]}`);
  return stage.recorder.text();
}
