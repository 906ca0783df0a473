/** How Valkey's module sets, merges and clears values. Only the replay of a Valkey's commands comes here. */

import { type Editor, type Location, locationsOf, outermost, type Targets } from "../../json/editor.ts";
import type { JsonPath } from "../../json/path.ts";
import { type Kind, kindOf, nameOf, valueOf } from "../../json/text.ts";
import { parseValkeyPath } from "../../json/valkey/path.ts";
import { selectAsValkey } from "../../json/valkey/select.ts";
import type { Steps } from "../../steps.ts";
import type { JsonKey } from "./key.ts";

/**
 * Finds where Valkey has set a value. Unless the path has `..`, it adds a missing member to each object that the path
 * reaches. It logs the command only if NX or XX has held.
 */
export function* targetsInValkey(json: JsonKey, path: JsonPath): Steps<Targets> {
  const { document } = json;
  const steps = parseValkeyPath(path.text);
  const last = steps.at(-1);
  if (last?.type !== "names" || last.names.length > 1 || steps.some(({ type }) => type === "descendants")) {
    return { locations: yield* locationsOf(document, yield* selectAsValkey(document, steps)) };
  }
  const parents = yield* selectAsValkey(document, steps.slice(0, -1));
  const objects = parents.filter(({ value }) => kindOf(value) === "object");
  return { locations: yield* locationsOf(document, objects), name: last.names[0]!, overwrites: true };
}

/** Merges a patch at each target. A new member gets the patch as it is, and a match within another is left out. */
export function* mergeAsValkey(editor: Editor, { locations, name }: Targets, patch: string): Steps<void> {
  for (const location of outermost(editor.document, locations)) {
    if (name === undefined) yield* mergeAt(editor, location, patch);
    else if ((yield* editor.add(location, name, patch)) === "skipped") {
      yield* mergeAt(editor, [...location, name], patch);
    }
  }
}

/** Applies a merge patch. Unlike in RFC 7396, an object that replaces a member of another type keeps its nulls. */
function* mergeAt(editor: Editor, location: Location, patch: string): Steps<void> {
  const isObject = (yield* editor.open(location))?.isObject;
  if (!isObject || kindOf(patch) !== "object") return yield* editor.merge(location, patch);
  const members = editor.document.open(patch);
  for (const member of members.items(0, members.length)) {
    const inner = [...location, nameOf(member)];
    const value = valueOf(member);
    const former = yield* editor.get(inner);
    if (former === undefined || value === "null") yield* editor.merge(location, `{${member}}`);
    else if (kindOf(former) === "object") yield* mergeAt(editor, inner, value);
    else yield* editor.replace(inner, value);
  }
}

/** What JSON.CLEAR of Valkey makes of each kind of value. */
const CLEARED_IN_VALKEY: Readonly<Record<Kind, string>> = {
  null: "null",
  boolean: "false",
  integer: "0",
  number: "0.0",
  string: '""',
  array: "[]",
  object: "{}",
};

export function* clearAsValkey(editor: Editor, locations: readonly Location[]): Steps<number> {
  let cleared = 0;
  for (const location of locations) {
    const value = (yield* editor.get(location))!;
    const empty = CLEARED_IN_VALKEY[kindOf(value)];
    if (value === empty || value === "-0.0") continue;
    yield* editor.replace(location, empty);
    cleared++;
  }
  return cleared;
}
