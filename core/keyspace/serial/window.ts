/** The window of a stream as an item. */

import { DEFAULT_WINDOW, type Window } from "../redis/streams/producers.ts";
import type { Item } from "./parts.ts";

/** The default needs none, so that an ordinary stream suits any server. */
export function windowItems({ seconds, count }: Window): Item[] {
  const isDefault = seconds === DEFAULT_WINDOW.seconds && count === DEFAULT_WINDOW.count;
  return isDefault ? [] : [{ section: "window", words: [`${seconds}`, `${count}`] }];
}
