/** The sets of vectors on which approximate search is measured, and hnswlib's figures for them. */

import { readBinary } from "../../../core/platform/bytes.ts";

/** The number of queries of a set. They are not among its vectors. */
export const QUERIES = 200;
/** Only the system's own Python has Debian's packages. */
const PYTHON = "/usr/bin/python3";

/** What hnswlib needs for a set, in CPU time. */
export interface GraphFigures {
  readonly buildMs: number;
  readonly searches: readonly { ef: number; queryMs: number; recall: number }[];
}

async function python(script: string, ...args: (string | number)[]): Promise<string> {
  const { success, stdout } = await new Deno.Command(PYTHON, {
    args: [`${import.meta.dirname}/${script}`, ...args.map(String)],
    env: { OPENBLAS_NUM_THREADS: "1", OMP_NUM_THREADS: "1" },
    stderr: "inherit",
  }).output();
  if (!success) throw new Error(`${script} has failed; it needs python3-hnswlib and dataset-fashion-mnist`);
  return readBinary(stdout);
}

/** Vectors of 32-bit floats, in a file that `sets.py` has written. */
export class VectorSet {
  readonly title: string;
  readonly dimensions: number;
  readonly size: number;
  readonly usualMetric: "L2" | "COSINE";
  readonly #bytes: Uint8Array;

  /** @param name `fashion`, or a number of clustered vectors */
  constructor(name: string, private readonly path: string) {
    const isFashion = name === "fashion";
    this.title = isFashion ? "Fashion-MNIST" : `${name} clustered`;
    this.dimensions = isFashion ? 784 : 384;
    this.usualMetric = isFashion ? "L2" : "COSINE";
    this.#bytes = Deno.readFileSync(path);
    this.size = this.#bytes.length / (4 * this.dimensions) - QUERIES;
  }

  static async make(parts: AsyncDisposableStack, name: string): Promise<VectorSet> {
    const path = parts.adopt(Deno.makeTempFileSync({ prefix: "kv-bench-" }), (path) => Deno.remove(path));
    await python("sets.py", name, QUERIES, path);
    return new VectorSet(name, path);
  }

  query(i: number): Uint8Array {
    return this.#row(i);
  }

  vector(i: number): Uint8Array {
    return this.#row(QUERIES + i);
  }

  /** A new vector for key `i`. It is another key's, moved a little toward its own, so it is as likely to be near a query. */
  replacement(i: number): Uint8Array {
    const own = new Float32Array(this.vector(i).slice().buffer);
    const other = new Float32Array(this.vector((i + 1) % this.size).slice().buffer);
    for (let at = 0; at < own.length; at++) own[at] = 0.1 * own[at]! + 0.9 * other[at]!;
    return new Uint8Array(own.buffer);
  }

  async graphFigures(metric: string, links: number, effort: number): Promise<GraphFigures> {
    return JSON.parse(await python("graph.py", this.path, QUERIES, this.dimensions, metric, links, effort));
  }

  #row(i: number): Uint8Array {
    return this.#bytes.subarray(4 * this.dimensions * i, 4 * this.dimensions * (i + 1));
  }
}
