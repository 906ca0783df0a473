/** Redis' `notify-keyspace-events`. CONFIG SET puts it into the ring, for all front ends. */

import type { Ring } from "./ring.ts";

/** The classes of keyspace notifications that the letter `A` stands for. */
const ALL_CLASSES = "g$lshzxetd";
/** All letters of `notify-keyspace-events` but `A`, in the order in which Redis prints them. */
const LETTERS = `${ALL_CLASSES}nocKEm`;

export function isEventClasses(text: string): boolean {
  return [...text].every((letter) => `A${LETTERS}`.includes(letter));
}

/** Normalizes a value of `notify-keyspace-events`: each letter appears once, and `A` is spelled out. */
export function lettersOf(classes: string): string {
  const given = classes.replaceAll("A", () => ALL_CLASSES);
  return [...LETTERS].filter((letter) => given.includes(letter)).join("");
}

/** Returns a value of `notify-keyspace-events` as CONFIG GET reports it. */
export function eventsText(classes: string): string {
  return lettersOf(classes).replace(ALL_CLASSES, "A");
}

/** Returns the ring with this value of `notify-keyspace-events`, or a message if the change is refused. */
export function withKeyspaceEvents(ring: Ring, classes: string): Ring | string {
  if (!isEventClasses(classes)) return `the classes of notifications must be among A${LETTERS}`;
  const keyspaceEvents = lettersOf(classes);
  return keyspaceEvents === ring.keyspaceEvents ? ring : { ...ring, keyspaceEvents };
}
