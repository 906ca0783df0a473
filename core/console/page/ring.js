/** The slots as a ring, in the colours of their owners and followers. */

/** @import { Overview } from "../api.ts" */
import { colorClass, find, svg, update } from "./dom.js";
import { slotNoun } from "./shards.js";

/** The radius and width of the owners' band, and of those of the first followers. */
const BANDS = [{ radius: 98, width: 20 }, { radius: 81, width: 7 }, { radius: 71, width: 7 }];
/** The share of the circle that stays empty between two shards. */
const SHARD_GAP = 0.004;

/** @param {Overview} overview */
export function showRing(overview) {
  const { slots, nodes, copies } = overview;
  // The table of servers says all there is to say about a single slot.
  find("#slots").hidden = slots.length === 1;
  const noun = slotNoun(overview);
  const gap = noun === "shard" ? SHARD_GAP * slots.length : 0;
  update(find("#slots h2"), noun === "shard" ? "Ring of shards" : "Slots");
  const arcs = BANDS.slice(0, Math.max(1, copies)).flatMap((band, i) => {
    const holders = slots.map(({ owner, followers, isServed }) =>
      i > 0 ? followers[i - 1] ?? -1 : isServed ? owner : -1
    );
    const runs = noun === "shard"
      ? holders.map((holder, first) => ({ first, end: first + 1, holder }))
      : runsOf(holders);
    return runs.map(({ first, end, holder }) => {
      const node = nodes[holder];
      const numbers = end - first === 1 ? `${noun} ${first}` : `${noun}s ${first} to ${end - 1}`;
      const range = `${slots[first]?.hashSlots?.first}-${slots[end - 1]?.hashSlots?.last}`;
      const which = noun === "shard" ? `${numbers} (hash slots ${range})` : numbers;
      const what = i === 0
        ? node ? `owned by ${node.name}` : "unavailable"
        : node
        ? `followed by ${node.name}`
        : "a replica is missing";
      return svg("circle", {
        class: node ? colorClass(node.color) : i === 0 ? "unserved" : "missing",
        r: band.radius,
        "stroke-width": band.width,
        pathLength: slots.length,
        "stroke-dasharray": `0 ${first + gap / 2} ${end - first - gap} ${slots.length}`,
        transform: "rotate(-90)",
      }, svg("title", {}, `${which}: ${what}`));
    });
  });
  const lost = slots.filter(({ isServed }) => !isServed).length;
  const [number, words] = lost === 0
    ? [slots.length, `${noun}s, all served`]
    : [lost, `of ${slots.length} unavailable`];
  // Hatching marks unavailable slots without relying on colour.
  const hatching = svg(
    "pattern",
    { id: "hatched", width: 5, height: 5, patternUnits: "userSpaceOnUse", patternTransform: "rotate(45)" },
    svg("rect", { width: 3, height: 5 }),
  );
  const labels = slots.length === 0 ? [] : [
    svg("text", { y: 2, class: lost === 0 ? "big" : "big bad" }, String(number)),
    svg("text", { y: 20 }, words),
  ];
  update(find("#ring"), hatching, ...arcs, ...labels);
  find("#ring").ariaLabel = `${number} ${words}`;
}

/** Adjacent slots with the same holder. @param {number[]} holders */
function runsOf(holders) {
  /** @type {{ first: number, end: number, holder: number }[]} */
  const runs = [];
  for (const [slot, holder] of holders.entries()) {
    const last = runs.at(-1);
    if (last?.holder === holder) last.end++;
    else runs.push({ first: slot, end: slot + 1, holder });
  }
  return runs;
}
