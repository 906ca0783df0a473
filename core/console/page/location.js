/** What the page shows is in its URL, so that links, reloading and the back button work. */

import { percentDecoded, percentEncoded } from "./bytes.js";

/**
 * All fields but `db` and `cursor` are binary strings. They are empty if they do not apply.
 *
 * @typedef {object} Place
 * @property {string} db
 * @property {string} prefix
 * @property {string} from where the page of keys begins
 * @property {string | undefined} key undefined if none is chosen, since the empty name is a key too
 * @property {string} cursor where the page of members begins
 */

export const VIEWS = ["overview", "keys", "indexes", "diagnosis", "archive"];

export function view() {
  return VIEWS.find((name) => location.hash.startsWith(`#/${name}`)) ?? "overview";
}

/** A parameter of the page's URL, as a binary string. @param {string} name */
export function parameter(name) {
  const text = new RegExp(`[?&]${name}=([^&]*)`).exec(location.hash)?.[1];
  return text === undefined ? undefined : percentDecoded(text);
}

/** @returns {Place} */
export function here() {
  return {
    db: parameter("db") || "0",
    prefix: parameter("prefix") ?? "",
    from: parameter("from") ?? "",
    key: parameter("key"),
    cursor: parameter("cursor") ?? "",
  };
}

/** Leaves out empty parameters, but for the key. @param {Record<string, string | undefined>} parameters */
export function queryOf(parameters) {
  return Object.entries(parameters).flatMap(([name, value]) =>
    value === undefined || (value === "" && name !== "key") ? [] : `${name}=${percentEncoded(value)}`
  ).join("&");
}

/** A link to here, with these changes. @param {Partial<Place>} changes */
export function linkTo(changes) {
  return `#/keys?${queryOf({ ...here(), ...changes })}`;
}

/**
 * Notes a page and its successor, because cursors lead only forwards. The notes last as long as the tab.
 *
 * @param {string} scope what is paged
 * @param {string} cursor
 * @param {string | undefined} next
 * @returns the cursor of the page before this one; that of the first page if it is not known
 */
export function visitPage(scope, cursor, next) {
  if (next !== undefined) sessionStorage.setItem(JSON.stringify([scope, next]), cursor);
  return cursor === "" ? undefined : sessionStorage.getItem(JSON.stringify([scope, cursor])) ?? "";
}
