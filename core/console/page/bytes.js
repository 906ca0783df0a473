/** Keys and values are bytes. Here they are binary strings, with one character for each byte, and are shown as text. */

import { html } from "./dom.js";

const CHARACTER =
  /[\xc2-\xdf][\x80-\xbf]|\xe0[\xa0-\xbf][\x80-\xbf]|[\xe1-\xec\xee\xef][\x80-\xbf]{2}|\xed[\x80-\x9f][\x80-\xbf]|\xf0[\x90-\xbf][\x80-\xbf]{2}|[\xf1-\xf3][\x80-\xbf]{3}|\xf4[\x80-\x8f][\x80-\xbf]{2}|([\x80-\xff])/g;
/** Characters that are invisible, or that change how their neighbours look. A lone surrogate stands for a stray byte. */
const HIDDEN = /((?:[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]|(?! )\p{Zs})+|^ +| +$)/u;
/** The same in running text, where line ends, tabs and blanks speak for themselves. */
const HIDDEN_IN_BLOCK = /((?:(?![\n\t\u200d])[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}])+)/u;
const STRAY = 0xdc00;
const NAMES = new Map([["\n", "\\n"], ["\r", "\\r"], ["\t", "\\t"], [" ", "␣"]]);

/** @param {number} number @param {number} [digits] */
export function hex(number, digits = 2) {
  return number.toString(16).padStart(digits, "0");
}

/** Decodes UTF-8 without loss: a byte that is not part of a character becomes a lone surrogate. @param {string} bytes */
export function decode(bytes) {
  return bytes.replace(
    CHARACTER,
    (all, stray) =>
      stray ? String.fromCharCode(STRAY + stray.charCodeAt(0)) : decodeURIComponent(percentEncoded(all)),
  );
}

/** Whether the bytes are UTF-8 without control characters, other than those of text files. @param {string} bytes */
export function isText(bytes) {
  return !/(?![\n\r\t])[\p{Cc}\p{Cs}]/u.test(decode(bytes));
}

/** @param {string} character */
function escaped(character) {
  const code = character.codePointAt(0) ?? 0;
  const isByte = code < 0x80 || code >> 8 === STRAY >> 8;
  return NAMES.get(character) ?? (isByte ? `\\x${hex(code & 0xff)}` : `\\u{${hex(code, 4)}}`);
}

/**
 * Decoded text as nodes. What would be invisible is an escape, in a style that a typed backslash never has.
 *
 * @param {string} text
 * @param {boolean} [isBlock] keep line ends, tabs and outer blanks
 */
export function visible(text, isBlock = false) {
  const fragment = new DocumentFragment();
  for (const [i, part] of text.split(isBlock ? HIDDEN_IN_BLOCK : HIDDEN).entries()) {
    if (part !== "") {
      fragment.append(i % 2 === 0 ? part : html("span.escape", {}, Array.from(part, escaped).join("")));
    }
  }
  return fragment;
}

/** A key or member on one line, whose writing direction cannot affect its surroundings. @param {string} bytes */
export function inline(bytes) {
  return html(
    "bdi.data",
    { dir: "ltr" },
    bytes === "" ? html("span.escape", {}, "empty") : visible(decode(bytes)),
  );
}

/** As one would type it into the search field; the inverse of {@link fromTyped}. @param {string} bytes */
export function toTyped(bytes) {
  const byteEscapes = (/** @type {string} */ text) =>
    text.replace(/[^]/g, (byte) => `\\x${hex(byte.charCodeAt(0))}`);
  return decode(bytes).replace(
    /\\(?=x[\da-fA-F]{2})|[\p{Cc}\p{Cf}\p{Cs}]/gu,
    (character) => /\p{Cs}/u.test(character) ? escaped(character) : byteEscapes(encode(character)),
  );
}

/** UTF-8, with `\xNN` for any byte. @param {string} text */
export function fromTyped(text) {
  return encode(text).replace(
    /\\x([\da-fA-F]{2})/g,
    (_, digits) => String.fromCharCode(parseInt(digits, 16)),
  );
}

/** @param {string} text */
function encode(text) {
  return Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte)).join("");
}

/** For a URL. @param {string} bytes */
export function percentEncoded(bytes) {
  return bytes.replace(/[^\w.:/~-]/g, (byte) => `%${hex(byte.charCodeAt(0))}`);
}

/** @param {string} text */
export function percentDecoded(text) {
  return encode(text).replace(/%([\da-f]{2})/gi, (_, digits) => String.fromCharCode(parseInt(digits, 16)));
}
