/**
 * A line of a transcript: `command => reply # notifications`. A reply keeps the marks of RESP, as in
 * `*[$a :1 $(nil)]`. In quotes, `\xff` is a byte, and `a\{500}` is 500 times `a`.
 */

import type { Resp } from "./resp.ts";

/** One command, and what a server made of it. */
export interface Exchange {
  readonly args: readonly string[];
  readonly reply: Resp;
  /** Each as `event db key`. */
  readonly events: readonly string[];
}

const NIL = "(nil)";
const TOKEN = /[^\s"]?"[^"]*"|\S\[|\]|[^\s\]]+/g;

function quote(text: string): string {
  if (/^[\w:.+*$-]{1,60}$/.test(text)) return text;
  const escaped = text.replace(/([^])\1{11,}|[^ -~]|["\\]/g, (run) => {
    const byte = /[^ -~]|["\\]/.test(run) ? `\\x${run.charCodeAt(0).toString(16).padStart(2, "0")}` : run[0]!;
    return run.length === 1 ? byte : `${byte}\\{${run.length}}`;
  });
  return `"${escaped}"`;
}

function unquote(token: string): string {
  if (!token.startsWith('"')) return token;
  return token.slice(1, -1).replace(
    /(?:\\x(..)|(.))(?:\\\{(\d+)\})?/g,
    (_, hex, plain, count = 1) => (plain ?? String.fromCharCode(parseInt(hex, 16))).repeat(Number(count)),
  );
}

function formatReply({ mark, text, items }: Resp): string {
  if (items !== undefined) return `${mark}[${items.map(formatReply).join(" ")}]`;
  return mark + (text === null ? NIL : quote(text!));
}

function takeReply(tokens: string[]): Resp {
  const token = tokens.shift();
  if (token === undefined) throw new Error("a reply of the transcript is incomplete");
  const mark = token[0]!;
  const rest = token.slice(1);
  if (rest !== "[") return { mark, text: rest === NIL ? null : unquote(rest) };
  const items: Resp[] = [];
  while (tokens[0] !== "]") items.push(takeReply(tokens));
  tokens.shift();
  return { mark, items };
}

export function formatExchange({ args, reply, events }: Exchange): string {
  const notified = events.length === 0 ? [] : ["#", ...events.map(quote)];
  return [...args.map(quote), "=>", formatReply(reply), ...notified].join(" ");
}

export function parseExchange(line: string): Exchange {
  const tokens = [...line.match(TOKEN) ?? []];
  const args = tokens.splice(0, tokens.indexOf("=>") + 1).slice(0, -1).map(unquote);
  return { args, reply: takeReply(tokens), events: tokens.slice(1).map(unquote) };
}
