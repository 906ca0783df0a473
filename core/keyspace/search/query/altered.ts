/** Tells which queries the former index can answer while the one that FT.ALTER has defined is being built. */

import type { Definition, Field } from "../definition.ts";
import { IndexFilter } from "../filter.ts";
import type { Plan } from "./plan.ts";
import { hasSuffixes, type Node } from "./tree.ts";

/** Whether `altered` is `former` with further fields behind its own. */
export function addsFieldsTo(altered: Definition, former: Definition): boolean {
  const fields = altered.fields.slice(0, former.fields.length);
  return JSON.stringify({ ...altered, fields }) === JSON.stringify(former);
}

/** Whether the plan needs no index of the fields that its definition adds to `former`. It may return their values. */
export function canRunOn({ definition, query, inFields, output }: Plan, former: Definition): boolean {
  const outputFields = indexedFieldsOf(output);
  return definition.fields.slice(former.fields.length).every((field) => {
    if (IndexFilter.of(definition)?.reads(field)) return false;
    if (outputFields.includes(field) || query.nearest?.probe.field === field) return false;
    if (field.flags.includes("WITHSUFFIXTRIE") && hasSuffixes(query.root)) return false;
    return !searches(query.root, field, field.type === "TEXT" && (inFields?.includes(field) ?? true));
  });
}

/** Returns the fields whose values a plan's output takes from the index. */
function indexedFieldsOf(output: Plan["output"]): readonly (Field | undefined)[] {
  if ("tagField" in output) return [output.tagField];
  return "stages" in output ? output.indexed : [output.sort?.field];
}

/** Whether the node searches the field. `isInScope` says whether a word at this node counts in that field. */
function searches(node: Node, field: Field, isInScope: boolean): boolean {
  if (node.type === "text") return isInScope;
  if (node.type === "within") return searches(node.child, field, isInScope && node.fields.includes(field));
  if (node.type === "radius") return node.probe.field === field;
  if ("field" in node) return node.field === field;
  if ("children" in node) return node.children.some((child) => searches(child, field, isInScope));
  return "child" in node && searches(node.child, field, isInScope);
}
