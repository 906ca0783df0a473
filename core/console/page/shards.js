/** The table of shards. */

/** @import { Overview } from "../api.ts" */
/** @import { Column } from "./table.js" */
import { find, html, nodeLabel } from "./dom.js";
import { integer, size } from "./format.js";
import { showTable } from "./table.js";

/** @typedef {Overview["slots"][number] & { number: number }} Shard */

/** What the page calls a slot. Users of shards would take "slot" for a hash slot. @param {Overview} overview */
export function slotNoun({ slots }) {
  return slots[0]?.hashSlots === undefined ? "slot" : "shard";
}

/** @param {Overview} overview */
export function showShards(overview) {
  const hasShards = slotNoun(overview) === "shard";
  find("#shards").hidden = !hasShards;
  if (!hasShards) return;
  const { slots, nodes } = overview;
  const label = (/** @type {number} */ place) => nodes[place] && nodeLabel(nodes[place]);
  const largest = Math.max(1, ...slots.map((shard) => shard.size?.bytes ?? 0));
  /** @type {Column<Shard>[]} */
  const columns = [
    ["Shard", ({ number }) => `Shard ${number}`],
    ["State", stateOf],
    ["Hash slots", ({ hashSlots }) => `${hashSlots?.first}-${hashSlots?.last}`],
    ["Owner", ({ owner }) => label(owner)],
    [
      "In-sync followers",
      ({ followers }) => followers.length === 0 ? "none" : html("div.followers", {}, ...followers.map(label)),
    ],
    ["Keys", (shard) => shard.size && integer(shard.size.keys), "number"],
    ["Data", (shard) => shard.size && sizeWithBar(shard.size.bytes, largest), "number"],
  ];
  showTable("#shards .rows", columns, slots.map((slot, number) => ({ ...slot, number })), "");
}

/** @param {Shard} shard */
function stateOf({ isServed }) {
  return isServed ? html("span.status.good", {}, "serving") : html("span.status.bad", {}, "unavailable");
}

/** @param {number} bytes @param {number} largest */
function sizeWithBar(bytes, largest) {
  const bar = html("progress", {
    max: largest,
    value: bytes,
    "aria-label": "Size relative to the largest shard",
  });
  return html("span", {}, size(bytes), bar);
}
