/** A minimal Redis client that keeps the exact types of replies, which client libraries blur. */

import { bytesFromBinary, readBinary } from "../../core/platform/bytes.ts";

/** A reply. `mark` is its first byte. A scalar has `text` (null for the nulls of RESP2), an aggregate `items`. */
export interface Resp {
  readonly mark: string;
  readonly text?: string | null;
  readonly items?: readonly Resp[];
}

/** The reply that starts at this index, and the index behind it; undefined if it is incomplete. */
export function parseResp(input: string, at = 0): [Resp, number] | undefined {
  const lineEnd = input.indexOf("\r\n", at);
  if (lineEnd < 0) return undefined;
  const mark = input[at]!;
  const text = input.slice(at + 1, lineEnd);
  let next = lineEnd + 2;
  if (!"$=*%~>".includes(mark)) return [{ mark, text }, next];
  if (text === "-1") return [{ mark, text: null }, next];
  if ("$=".includes(mark)) {
    const end = next + Number(text);
    return end + 2 > input.length ? undefined : [{ mark, text: input.slice(next, end) }, end + 2];
  }
  const items: Resp[] = [];
  while (items.length < Number(text) * (mark === "%" ? 2 : 1)) {
    const item = parseResp(input, next);
    if (item === undefined) return undefined;
    items.push(item[0]);
    next = item[1];
  }
  return [{ mark, items }, next];
}

/** One line that tells any two replies apart. */
export function show({ mark, text, items }: Resp): string {
  return mark + (items === undefined ? JSON.stringify(text) : `[${items.map(show).join(" ")}]`);
}

const END = "the end of the replies";

/** A connection to a server on loopback. */
export class Connection implements Disposable {
  #input = "";
  readonly #buffer = new Uint8Array(1 << 18);

  private constructor(private readonly socket: Deno.TcpConn) {}

  static async open(port: number, hostname = "127.0.0.1"): Promise<Connection> {
    const socket = await Deno.connect({ hostname, port });
    socket.setNoDelay();
    return new Connection(socket);
  }

  /** Sends the commands as one pipeline, and returns a reply for each. */
  async send(commands: readonly (readonly string[])[]): Promise<Resp[]> {
    await this.#write(commands);
    const replies: Resp[] = [];
    while (replies.length < commands.length) replies.push(await this.next());
    return replies;
  }

  /** Like {@link send}, for replies of many MiB. They are parsed only once, when an `ECHO` behind them has come. */
  async sendForLargeReplies(commands: readonly (readonly string[])[]): Promise<Resp[]> {
    await this.#write([...commands, ["echo", END]]);
    return await this.allUntil(END);
  }

  /** Reads up to a reply or message that ends with this text, and returns those before it. Nothing may follow it. */
  async allUntil(last: string): Promise<Resp[]> {
    for (let tail = ""; !tail.endsWith(`${last}\r\n`);) {
      tail = tail.slice(-last.length - 2) + await this.#read();
    }
    const replies: Resp[] = [];
    while (this.#input !== "") replies.push(await this.next());
    return replies.slice(0, -1);
  }

  async #write(commands: readonly (readonly string[])[]): Promise<void> {
    const bulk = (word: string) => `$${word.length}\r\n${word}\r\n`;
    const bytes = bytesFromBinary(
      commands.map((args) => `*${args.length}\r\n${args.map(bulk).join("")}`).join(""),
    );
    for (let at = 0; at < bytes.length;) at += await this.socket.write(bytes.subarray(at));
  }

  /** The next reply or message. */
  async next(): Promise<Resp> {
    while (true) {
      const parsed = parseResp(this.#input);
      if (parsed !== undefined) {
        this.#input = this.#input.slice(parsed[1]);
        return parsed[0];
      }
      await this.#read();
    }
  }

  /** Adds what arrives next to the input, and returns it. */
  async #read(): Promise<string> {
    const length = await this.socket.read(this.#buffer);
    if (length === null) throw new Error("the server closed the connection");
    const text = readBinary(this.#buffer, 0, length);
    this.#input += text;
    return text;
  }

  [Symbol.dispose](): void {
    this.socket.close();
  }
}
