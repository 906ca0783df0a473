/** Turns the input of a terminal into keystrokes, and queues them until the line editor asks. */

/** The keys that have a meaning, by what they do. */
export type KeyName =
  | "enter"
  | "interrupt"
  | "end-of-input"
  | "suspend"
  | "complete"
  | "search"
  | "cancel"
  | "clear"
  | "older"
  | "newer"
  | "left"
  | "right"
  | "word-left"
  | "word-right"
  | "home"
  | "end"
  | "delete-left"
  | "delete-right"
  | "cut-word-left"
  | "cut-word-right"
  | "cut-to-home"
  | "cut-to-end"
  | "yank";

/** A key, or text. All that was pasted is one text, in which a line break is no Enter. */
export type Keystroke = KeyName | { readonly text: string };

/** The keys of readline's Emacs mode, as xterm and its relatives send them. */
const SEQUENCES: Readonly<Record<KeyName, readonly string[]>> = {
  "enter": ["\r", "\n", "\r\n"],
  "interrupt": ["\x03"],
  "end-of-input": ["\x04"],
  "suspend": ["\x1a"],
  "complete": ["\t"],
  "search": ["\x12"],
  "cancel": ["\x07", "\x1b"],
  "clear": ["\x0c"],
  "older": ["\x10", "\x1b[A", "\x1bOA"],
  "newer": ["\x0e", "\x1b[B", "\x1bOB"],
  "left": ["\x02", "\x1b[D", "\x1bOD"],
  "right": ["\x06", "\x1b[C", "\x1bOC"],
  "word-left": ["\x1bb", "\x1b[1;5D", "\x1b[1;3D"],
  "word-right": ["\x1bf", "\x1b[1;5C", "\x1b[1;3C"],
  "home": ["\x01", "\x1b[H", "\x1bOH", "\x1b[1~", "\x1b[7~"],
  "end": ["\x05", "\x1b[F", "\x1bOF", "\x1b[4~", "\x1b[8~"],
  "delete-left": ["\x7f", "\b"],
  "delete-right": ["\x1b[3~"],
  "cut-word-left": ["\x17", "\x1b\x7f"],
  "cut-word-right": ["\x1bd"],
  "cut-to-home": ["\x15"],
  "cut-to-end": ["\x0b"],
  "yank": ["\x19"],
};
const KEYS = new Map(
  Object.entries(SEQUENCES).flatMap(([name, all]) => all.map((each) => [each, name as KeyName] as const)),
);

/** In bracketed paste mode, a terminal puts these marks around what is pasted. */
const PASTE_START = "\x1b[200~";
const PASTE_END = "\x1b[201~";

/** Matches a run of text, an escape sequence, or a control character. */
// deno-lint-ignore no-control-regex
const TOKEN = /(?<text>[^\0-\x1f\x7f]+)|\x1b(?:\[[0-?]*[ -~]|O[ -~]|[ -\x7f])|\r\n|[^]/y;
/** Matches the beginning of an escape sequence whose rest has not arrived. */
// deno-lint-ignore no-control-regex
const UNFINISHED = /\x1b(?:\[[0-?]*|O)?$/y;

export class Keyboard {
  /** While this is set, Ctrl-C calls it, and drops what was typed ahead, as a terminal's driver does. */
  onInterrupt: (() => void) | undefined;
  readonly #queue: Keystroke[] = [];
  /** Input that may be the beginning of an escape sequence. */
  #held = "";
  /** The text of a paste whose end has not arrived. */
  #pasted: string | undefined;
  #hasEnded = false;
  #wake = () => {};

  get hasKeystroke(): boolean {
    return this.#queue.length > 0;
  }

  /** Resolves with the next keystroke, or with undefined if the terminal has gone. */
  async next(): Promise<Keystroke | undefined> {
    while (!this.hasKeystroke && !this.#hasEnded) await new Promise<void>((resolve) => this.#wake = resolve);
    return this.#queue.shift();
  }

  /** If Ctrl-C was typed ahead, drops the keystrokes up to it, and returns true. */
  takeInterrupt(): boolean {
    return this.#queue.splice(0, this.#queue.lastIndexOf("interrupt") + 1).length > 0;
  }

  /** Takes input, which may end anywhere. */
  feed(chunk: string): void {
    const input = this.#held + chunk;
    this.#held = "";
    for (let at = 0; at < input.length;) {
      at = this.#pasted === undefined ? this.#readToken(input, at) : this.#readPaste(input, at);
    }
  }

  /** Says that the input has paused. Only that tells the Escape key from the beginning of a sequence. */
  pause(): void {
    if (this.#held !== "\x1b" || this.#pasted !== undefined) return;
    this.#held = "";
    this.#add("cancel");
  }

  end(): void {
    this.#hasEnded = true;
    this.#wake();
  }

  #readToken(input: string, at: number): number {
    UNFINISHED.lastIndex = TOKEN.lastIndex = at;
    if (UNFINISHED.test(input)) {
      this.#held = input.slice(at);
      return input.length;
    }
    const { 0: token, groups } = TOKEN.exec(input)!;
    const key = KEYS.get(token);
    if (groups?.["text"] !== undefined) this.#add({ text: token });
    else if (token === PASTE_START) this.#pasted = "";
    else if (key !== undefined) this.#add(key);
    return at + token.length;
  }

  #readPaste(input: string, at: number): number {
    const end = input.indexOf(PASTE_END, at);
    if (end < 0) {
      const heldFrom = Math.max(at, input.length - PASTE_END.length);
      this.#pasted += input.slice(at, heldFrom);
      this.#held = input.slice(heldFrom);
      return input.length;
    }
    // Terminals send a pasted line break as CR.
    this.#add({ text: (this.#pasted + input.slice(at, end)).replaceAll(/\r\n?/g, "\n") });
    this.#pasted = undefined;
    return end + PASTE_END.length;
  }

  #add(keystroke: Keystroke): void {
    if (keystroke === "interrupt" && this.onInterrupt !== undefined) {
      this.#queue.length = 0;
      this.onInterrupt();
      return;
    }
    this.#queue.push(keystroke);
    this.#wake();
  }
}
