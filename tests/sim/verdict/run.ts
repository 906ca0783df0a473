/** One run with lasting faults. Once they have settled, the verdict must agree with a probe of every slot. */

import { SeededRandom } from "../world/random.ts";
import { type LastingFault, MASTER_FAULTS, NODE_FAULTS } from "./faults.ts";
import { Scene, type Shape } from "./scene.ts";

/** The cluster gets this long after each fault. Failovers, and the checks of links and disks, take less. */
const SETTLING_MS = 15_000;
const NODE_FAULTS_MAX = 3;
/** The share of the runs in which no master is left. */
const MASTERLESS_SHARE = 0.5;

export interface VerdictReport {
  readonly violation: string | undefined;
  /** The verdict after each fault. */
  readonly verdicts: readonly string[];
}

/** The seed decides the shape of the cluster, and the faults. They add up, and the verdict is checked after each. */
export async function runVerdictSeed(seed: number, onTrace?: (line: string) => void): Promise<VerdictReport> {
  const random = new SeededRandom(seed);
  const shape = drawShape(random.fork("shape"));
  const scene = await Scene.start(shape, random, onTrace);
  const choices = random.fork("faults");
  const verdicts: string[] = [];
  const injected: LastingFault[] = [];
  for (const fault of drawFaults(choices)) {
    const { nodes } = scene.cluster;
    const running = nodes.filter(({ ready, process }) => ready && !process?.paused);
    if (running.length === 0) break;
    const node = choices.pick(running);
    const other = choices.pick(nodes.filter((each) => each !== node));
    scene.cluster.trace(`fault: ${fault.name} (${node.name}, ${other.name})`);
    fault.inject(scene, node, other, choices);
    injected.push(fault);
    await scene.pass(SETTLING_MS);
    const { verdict, wrong } = await check(scene, injected);
    verdicts.push(verdict);
    const violation = scene.cluster.violations[0] ?? wrong;
    if (violation === undefined) continue;
    const history = injected.map(({ name }) => name).join(", ");
    return { violation: `${JSON.stringify(shape)}; ${history}: ${violation}`, verdicts };
  }
  return { violation: undefined, verdicts };
}

/** The status must be right after the probe, and also before it, when no client has noticed anything. */
async function check(
  scene: Scene,
  injected: readonly LastingFault[],
): Promise<{ verdict: string; wrong: string | undefined }> {
  const { prober, cluster } = scene;
  const idle = await scene.run(prober.health());
  const { failed, health, disagreement } = await scene.run(prober.compare());
  for (const { what, todo } of health.problems) cluster.trace(`status: ${what}\n  to do: ${todo}`);
  const verdict = health.state;
  const isMissed = failed.length > 0 && idle.state !== "unavailable";
  if (disagreement !== undefined || !isMissed || injected.some(({ needsWrite }) => needsWrite)) {
    return { verdict, wrong: disagreement };
  }
  return {
    verdict,
    wrong: `the verdict was ${idle.state} until a client tried: ${health.problems[0]?.what}`,
  };
}

function drawShape(random: SeededRandom): Shape {
  const msn = random.pick([1, 13]);
  const dataNodes = msn === 1 ? random.pick([1, 3]) : random.pick([2, 3]);
  const standbys = dataNodes === 1 ? random.pick([1, 2]) : random.pick([0, 1]);
  return {
    masters: random.pick([1, 2]),
    dataNodes,
    standbys,
    config: { msn, minInSync: random.pick(["auto", 2] as const) },
  };
}

function drawFaults(random: SeededRandom): LastingFault[] {
  const faults = Array.from({ length: 1 + random.below(NODE_FAULTS_MAX) }, () => random.pick(NODE_FAULTS));
  if (!random.chance(MASTERLESS_SHARE)) return faults;
  return faults.toSpliced(random.below(faults.length), 0, random.pick(MASTER_FAULTS));
}
