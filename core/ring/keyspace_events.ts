/** Redis' `notify-keyspace-events`. CONFIG SET puts it into the ring, for all front ends. */

import { LARGE_LEVEL, type Ring } from "./ring.ts";

/** The classes that `A` stands for. */
export const ALL_CLASSES = "g$lshzxetd";
/** In the order in which Redis prints them. */
const LETTERS = `${ALL_CLASSES}nocKEm`;

export function isEventClasses(text: string): boolean {
  return [...text].every((letter) => `A${LETTERS}`.includes(letter));
}

/** Each letter once, with `A` spelled out. */
export function lettersOf(classes: string): string {
  const given = classes.replaceAll("A", () => ALL_CLASSES);
  return [...LETTERS].filter((letter) => given.includes(letter)).join("");
}

/** Returns a string if the change is refused. */
export function withKeyspaceEvents(ring: Ring, classes: string): Ring | string {
  if (!isEventClasses(classes)) return `the classes of notifications must be among A${LETTERS}`;
  if (ring.level < LARGE_LEVEL) {
    return "not every server runs this version: finish the upgrade (see kv status)";
  }
  const keyspaceEvents = lettersOf(classes);
  return keyspaceEvents === ring.keyspaceEvents ? ring : { ...ring, keyspaceEvents };
}
