/** A string as text, JSON or hex, and the members of a collection as a table. */

/** @import { Clip, Members } from "../api.ts" */
import { decode, hex, inline, isText, visible } from "./bytes.js";
import { choices, html } from "./dom.js";
import { duration, size } from "./format.js";

const JSON_TOKEN = /"(?:[^"\\]+|\\.)*"(?:\s*:)?|\{\s*\}|\[\s*\]|[{}[\],]|[^\s{}[\],"]+/g;
/** Deeper levels are not indented further, or the text could grow with the square of the value. */
const INDENT_MAX = 32;
/** A longer value is offered as a file. A browser takes seconds to lay out more. */
const SHOWN_BYTES_MAX = 2 ** 20;
const OFFERS = { whole: "Show all", download: "Download" };

/** @param {Clip} clip */
const isCut = ({ data, bytes }) => atob(data).length < bytes;

/** The line below a cut value. @param {string} words @param {keyof OFFERS | undefined} offer */
const cutNote = (words, offer) =>
  html(
    "p.soft.cut",
    {},
    words,
    " ",
    offer && html("button", { type: "button", value: offer }, OFFERS[offer]),
  );

/** @param {Clip} clip @param {string | undefined} chosen the format; by default the one that suits the value */
export function stringView(clip, chosen) {
  const bytes = atob(clip.data);
  const text = decode(bytes);
  const isJson = !isCut(clip) && /^\s*[[{]/.test(text) && parses(text);
  const formats = isJson ? ["JSON", "Text", "Hex"] : ["Text", "Hex"];
  const format = formats.find((each) => each === chosen) ??
    (isJson ? "JSON" : isText(bytes) ? "Text" : "Hex");
  const body = bytes === ""
    ? html("span.escape", {}, "empty")
    : format === "JSON"
    ? indented(text)
    : format === "Hex"
    ? hexDump(bytes)
    : visible(text, true);
  return [
    html(
      "div.heading",
      {},
      html("h3", {}, "Value"),
      html("div.choice", { role: "group", "aria-label": "Format" }, ...choices(formats, format)),
    ),
    html(`pre.value.${format.toLowerCase()}`, { tabindex: 0, dir: "ltr" }, html("span", {}, body)),
    isCut(clip) &&
    cutNote(
      `The first ${size(bytes.length)} of ${size(clip.bytes)}.`,
      clip.bytes > SHOWN_BYTES_MAX ? "download" : "whole",
    ),
  ];
}

/** @param {string} text */
function parses(text) {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** It keeps every token as it is written. Parsing would round large numbers and drop repeated names. @param {string} json */
function indented(json) {
  const all = html("span");
  let depth = 0;
  const newLine = () => `\n${"  ".repeat(Math.min(depth, INDENT_MAX))}`;
  for (const [token] of json.matchAll(JSON_TOKEN)) {
    if (token === "{" || token === "[") {
      depth++;
      all.append(token + newLine());
    } else if (token === "}" || token === "]") {
      depth--;
      all.append(newLine() + token);
    } else if (token === ",") all.append(token + newLine());
    else if (/^[[{]/.test(token)) all.append(token.replace(/\s/g, ""));
    else if (token.endsWith(":")) {
      all.append(html("span.name", {}, visible(token.slice(0, -1).trimEnd(), true)), ": ");
    } else all.append(html(token.startsWith('"') ? "span.text" : "span.literal", {}, visible(token, true)));
  }
  return all;
}

/** @param {string} bytes */
function hexDump(bytes) {
  const width = matchMedia("(max-width: 1100px)").matches ? 8 : 16;
  const lines = [];
  for (let at = 0; at < bytes.length; at += width) {
    const part = bytes.slice(at, at + width);
    const digits = Array.from(part, (byte) => hex(byte.charCodeAt(0))).join(" ");
    lines.push(`${hex(at, 5)}  ${digits.padEnd(3 * width)} ${part.replace(/[^ -~]/g, "·")}`);
  }
  return lines.join("\n");
}

/** @param {Clip | undefined} clip */
function cell(clip) {
  if (clip === undefined) return html("span");
  return html(
    "span",
    {},
    inline(atob(clip.data)),
    isCut(clip) && html("span.soft", {}, ` … ${size(clip.bytes)}`),
  );
}

/** @typedef {[heading: string, of: (member: Members["members"][number]) => Node | string | undefined]} Column */

/** @type {Column} */
const INDEX = ["#", ({ index }) => String(index)];
/** @type {Column} */
const TTL = ["TTL", ({ ttlMs }) => ttlMs === undefined ? undefined : duration(ttlMs)];
/** @type {Column[]} */
const FIELDS = [["Field", ({ field }) => cell(field)], ["Value", ({ value }) => cell(value)]];
/** @type {Record<string, Column[]>} */
const COLUMNS = {
  hash: FIELDS,
  list: [INDEX, ["Element", ({ value }) => cell(value)]],
  set: [["Member", ({ value }) => cell(value)]],
  zset: [INDEX, ["Score", ({ score }) => score], ["Member", ({ value }) => cell(value)]],
  stream: [
    ["ID", ({ id }) => id],
    [
      "Fields",
      ({ fields = [] }) =>
        html(
          "dl",
          {},
          ...fields.flatMap(([name, value]) => [html("dt", {}, cell(name)), html("dd", {}, cell(value))]),
        ),
    ],
  ],
};

/** Whether the rows of this type's table are its members. @param {string} type */
export function hasMembers(type) {
  return type in COLUMNS;
}

/** @param {string} type @param {Members} page @param {boolean} isWhole whether the user has asked for uncut values */
export function membersView(type, { members }, isWhole) {
  // The server describes a value of a module's type by labelled facts.
  const hasTtls = members.some(({ ttlMs }) => ttlMs !== undefined);
  const columns = [...COLUMNS[type] ?? FIELDS, ...hasTtls ? [TTL] : []];
  const table = html(
    `table.members.of-${type}`,
    {},
    html("thead", {}, html("tr", {}, ...columns.map(([heading]) => html("th", {}, heading)))),
    html(
      "tbody",
      {},
      ...members.map((member) => html("tr", {}, ...columns.map(([, of]) => html("td", {}, of(member))))),
    ),
  );
  const clips = members.flatMap(({ field, value, fields = [] }) => [field, value, ...fields.flat()]);
  return [
    html("div.scroll", { tabindex: 0 }, table),
    clips.some((clip) => clip && isCut(clip)) &&
    cutNote("Long values are cut.", isWhole ? undefined : "whole"),
  ];
}

/** The line below a page, with links to its neighbours. @param {string} words @param {string | undefined} previous @param {string | undefined} next */
export function pager(words, previous, next) {
  const isPaged = previous !== undefined || next !== undefined;
  const links = isPaged
    ? [
      html("a.button", { href: previous, rel: "prev" }, "‹ Previous"),
      html("a.button", { href: next, rel: "next" }, "Next ›"),
    ]
    : [];
  return (isPaged || words !== "") && html("div.pager", {}, html("span.soft", {}, words), ...links);
}
