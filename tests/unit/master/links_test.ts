import { assertEquals } from "@std/assert";
import { isAtBrokenLink, LINK_CHECK } from "../../../core/master/links.ts";
import type { Inspection } from "../../../core/master/view.ts";
import { createRing, keyOf } from "../../../core/ring/ring.ts";

function refOf(id: string) {
  return { id, incarnation: 1 };
}

/** Each letter is a node. A link "ab" is one that `a` reports. */
function evidenceOf(ids: string, links: readonly string[], silent = "") {
  const nodes = [...ids].map((id, label) => ({ ref: refOf(id), address: `${id}:1`, label, leaving: false }));
  const ring = {
    ...createRing({ msn: 13, hash: "fnv1a32", levels: 1 }, "cluster", "master", "nonce"),
    nodes,
  };
  const answers = nodes.filter(({ ref }) => !silent.includes(ref.id)).map(({ ref }): Inspection => ({
    ref,
    stuck: false,
    unusable: new Set(),
    unconfirmed: new Set(),
    unreached: links.filter(([from]) => from === ref.id).map(([, to]) => refOf(to!)),
  }));
  return { ring, known: new Map(answers.map((answer) => [keyOf(answer.ref), answer])) };
}

function unfitOf(ids: string, ...links: string[]): string {
  return [...ids].filter((id) => LINK_CHECK.find(refOf(id), evidenceOf(ids, links)) === "unfit").join("");
}

Deno.test("links: both ends of a broken link are unfit, whichever reports it", () => {
  assertEquals([unfitOf("abc"), unfitOf("abc", "ba"), unfitOf("abc", "ab", "ba")], ["", "ab", "ab"]);
});

Deno.test("links: a node with several broken links is unfit alone", () => {
  assertEquals(unfitOf("abcde", "ab", "ba", "ca"), "a");
});

Deno.test("links: if every node is an end, one of each link stays fit", () => {
  assertEquals(unfitOf("abcd", "ab", "dc"), "ac");
});

Deno.test("links: a link to a process that has left the ring does not count", () => {
  assertEquals(unfitOf("abc", "ax"), "");
});

Deno.test("links: a silent node does not recover", () => {
  assertEquals(LINK_CHECK.find(refOf("a"), evidenceOf("abc", [], "a")), "unclear");
});

Deno.test("links: a master is at a broken link if it takes a node for dead that another node reaches", () => {
  const lost = new Map([["b", "dead" as const]]);
  assertEquals(isAtBrokenLink({ ...evidenceOf("abc", ["ab"], "b"), lost }), true);
  assertEquals(isAtBrokenLink({ ...evidenceOf("abc", [], "b"), lost }), false);
  assertEquals(isAtBrokenLink({ ...evidenceOf("abc", ["ab"]), lost: new Map() }), false);
});
