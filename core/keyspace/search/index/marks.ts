/** How an index records in which fields a word occurs, which fields a document lacks, and how a tag is spelled. */

import type { Field } from "../definition.ts";

/** The number of TEXT fields that have their own bit in a mask. All later ones share the last bit. */
const OWN_BITS = 31;

/**
 * Returns the bit that stands for a TEXT field in the bit mask that says in which fields of a document a word occurs.
 */
export function bitOf(ordinal: number): number {
  return 1 << Math.min(ordinal, OWN_BITS);
}

/**
 * The last bit of a mask of TEXT fields, which all fields without a bit of their own share. To tell those apart, their
 * words are also indexed under a {@link wordMark}.
 */
export const SHARED_BIT = bitOf(OWN_BITS);

/**
 * Returns the artificial term under which a search index lists the documents that have this word in the TEXT field
 * `ordinal`. `kind` is the `Postings.name` that tells words from stems.
 */
export function wordMark(ordinal: number, kind: string, word: string): string {
  return `${ordinal} ${kind} ${word}`;
}

/** Returns the term under which the index lists the documents that lack this field. */
export function missingMark(field: Field): string {
  return `missing ${field.name}`;
}

/**
 * Returns the term under which the index lists the documents that spell a tag like this in lower case. Only tags with a
 * Greek sigma get one, since all others are spelled as they are matched. `kind` is the `Postings.name` of their field.
 */
export function spellingMark(kind: string, spelling: string): string {
  return `spelling ${kind} ${spelling}`;
}
