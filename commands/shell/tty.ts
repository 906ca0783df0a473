/** The terminal of this process, in raw mode. */

import process from "node:process";
import type { Terminal } from "./editor.ts";
import { Keyboard } from "./keyboard.ts";
import type { Io } from "../framework/io.ts";
import { quietly } from "../../core/platform/errors.ts";

const BRACKETED_PASTE_ON = "\x1b[?2004h";
const BRACKETED_PASTE_OFF = "\x1b[?2004l";
/** The rest of an escape sequence arrives within this time. */
const SEQUENCE_MS = 500;

/** Takes over the terminal, until the result is disposed of or the process exits. */
export function openTerminal(io: Io): Terminal & Disposable {
  const { stdin } = process;
  const keyboard = new Keyboard();
  const decoder = new TextDecoder();
  let pausing: ReturnType<typeof setTimeout> | undefined;
  const feed = (bytes: Uint8Array) => {
    keyboard.feed(decoder.decode(bytes, { stream: true }));
    clearTimeout(pausing);
    pausing = setTimeout(() => keyboard.pause(), SEQUENCE_MS);
  };
  // The terminal may have gone.
  const setRaw = (isRaw: boolean) =>
    quietly(() => {
      stdin.setRawMode(isRaw);
      if (io.columns !== undefined) io.out(isRaw ? BRACKETED_PASTE_ON : BRACKETED_PASTE_OFF);
    });
  const restore = () => setRaw(false);
  setRaw(true);
  addEventListener("unload", restore);
  stdin.on("data", feed).on("end", () => keyboard.end()).on("error", () => keyboard.end());
  return {
    keyboard,
    write: (text) => io.out(text),
    size() {
      // A terminal that does not know its size reports 0.
      const size = quietly(() => Deno.consoleSize());
      return { columns: size?.columns || 80, rows: size?.rows || 24 };
    },
    suspend() {
      restore();
      quietly(() => process.kill(process.pid, "SIGTSTP"));
      setRaw(true);
    },
    [Symbol.dispose]() {
      clearTimeout(pausing);
      stdin.off("data", feed).pause();
      removeEventListener("unload", restore);
      restore();
    },
  };
}
