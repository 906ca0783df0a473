/** The parameters of a URL. `URLSearchParams` cannot be used: it decodes UTF-8, and keys are any bytes. */

import { bytesFromBinary } from "../platform/bytes.ts";
import { KvError } from "../platform/errors.ts";

/** The parsed parameters of a URL. One that is absent counts as empty, or as 0. */
export class Query {
  readonly #values = new Map<string, string>();

  /** Parses a query string in the form of `URL.search`, which is ASCII. */
  constructor(search: string) {
    for (const [, name, value] of search.matchAll(/[?&](\w+)=([^&]*)/g)) this.#values.set(name!, value!);
  }

  has(name: string): boolean {
    return this.#values.has(name);
  }

  /** Returns the parameter's value as a binary string. */
  text(name: string): string {
    return (this.#values.get(name) ?? "").replaceAll("+", " ")
      .replaceAll(/%([\da-f]{2})/gi, (_, hex: string) => String.fromCharCode(parseInt(hex, 16)));
  }

  bytes(name: string): Uint8Array {
    return bytesFromBinary(this.text(name));
  }

  /** Returns the parameter as an integer from 0 to `max`. Throws KvError `invalid` if it is anything else. */
  number(name: string, max: number): number {
    const text = this.text(name);
    if (/^\d*$/.test(text) && Number(text) <= max) return Number(text);
    throw new KvError("invalid", `the parameter ${name} must be an integer from 0 to ${max}`);
  }
}
