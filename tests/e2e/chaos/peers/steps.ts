/** The faults and repairs of which episodes are made. */

import type { Machine } from "./machine.ts";
import type { Stage } from "./stage.ts";

/** The ways in which a machine goes down. */
export const ENDS = {
  "gets SIGTERM": (machine: Machine) => machine.stop(),
  "is killed": (machine: Machine) => machine.kill(),
  "loses power": (machine: Machine) => machine.losePower(),
} as const;
export type End = keyof typeof ENDS;

export function drawEnd({ random }: Stage): End {
  return random.pick(Object.keys(ENDS) as End[]);
}

/** Several machines go down at the same moment. */
export function takeDown(stage: Stage, end: End, ...machines: Machine[]): Promise<void> {
  const description = machines.map(({ name }) => `${name} ${end}`).join(", and ");
  return stage.step(description, () => Promise.all(machines.map(ENDS[end])));
}

export function start(stage: Stage, machine: Machine): Promise<void> {
  return stage.step(`${machine.name} starts`, () => machine.start());
}

export function loseDirectory(stage: Stage, machine: Machine): Promise<void> {
  return stage.step(`${machine.name} loses its directory`, () => machine.loseDirectory());
}

export function takeSnapshot(stage: Stage, machine: Machine): Promise<void> {
  return stage.step(`the directory of ${machine.name} is copied`, () => machine.takeSnapshot());
}

export function restoreSnapshot(stage: Stage, machine: Machine): Promise<void> {
  return stage.step(`${machine.name} gets the old copy of its directory`, () => machine.restoreSnapshot());
}

/** Ends a fault. */
export type Repair = () => Promise<void>;

export async function unplug(stage: Stage, machine: Machine): Promise<Repair> {
  await stage.step(`${machine.name} is cut off from peers and clients`, () => machine.unplug());
  return () => stage.step(`${machine.name} is on the network again`, () => machine.plugIn());
}

export async function pauseMachine(stage: Stage, machine: Machine): Promise<Repair> {
  await stage.step(`${machine.name} is paused`, () => machine.pause());
  return () => stage.step(`${machine.name} resumes`, () => machine.resume());
}

/** The packets from the first machine to the second. */
export type Way = readonly [from: Machine, to: Machine];

export async function dropPackets(stage: Stage, ways: readonly Way[]): Promise<Repair> {
  const names = ways.map(([from, to]) => `${from.name} to ${to.name}`).join(", ");
  await stage.step(`packets are lost: ${names}`, () => ways.forEach(([from, to]) => from.block(to)));
  return () =>
    stage.step(`packets arrive again: ${names}`, () => ways.forEach(([from, to]) => from.unblock(to)));
}
