/** Saves a value that is too long to show. It is read in pieces, so the server never holds all of it. */

/** @import { KeyDetail } from "../api.ts" */
import { html } from "./dom.js";
import { get } from "./poll.js";

/** @param {string} query names the key @param {HTMLButtonElement} button shows the progress */
export async function download(query, button) {
  button.disabled = true;
  try {
    const pieces = await read(query, (share) => button.textContent = `${Math.floor(100 * share)} %`);
    const href = URL.createObjectURL(new Blob(pieces, { type: "application/octet-stream" }));
    html("a", { href, download: "value.bin" }).click();
    URL.revokeObjectURL(href);
    button.textContent = "Download";
  } catch (error) {
    button.textContent = `Try again: ${/** @type {Error} */ (error).message}`;
  }
  button.disabled = false;
}

/** The last request, at the end of the value, shows that no piece was newer than the first. @param {string} query @param {(share: number) => void} progress */
async function read(query, progress) {
  const { signal } = new AbortController();
  const pieces = [];
  let version;
  for (let offset = 0;;) {
    /** @type {KeyDetail} */
    const { found, content } = await get(`key.json?${query}&whole=1&offset=${offset}`, signal);
    version ??= found?.version;
    if (content === undefined || !("value" in content) || found?.version !== version) {
      throw new Error("the value has changed meanwhile");
    }
    const piece = Uint8Array.from(atob(content.value.data), (byte) => byte.charCodeAt(0));
    if (piece.length === 0) return pieces;
    pieces.push(piece);
    offset += piece.length;
    progress(offset / content.value.bytes);
  }
}
