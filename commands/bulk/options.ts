/** What the flags mean for the commands that copy many keys. */

import { type Context, flag } from "../framework/command.ts";
import { KeyList } from "../../core/bulk/key_list.ts";

export const verboseFlag = flag("verbose", "name all keys that a message is about, not only the first few");

export function keyList({ io, flags }: Context): KeyList {
  return new KeyList((line) => io.err(line), flags.boolean("verbose"));
}
