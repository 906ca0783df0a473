/**
 * The rounds of a query: summing statistics, executing it, and loading the documents of its page. They are the same for a
 * front end that asks the owners, and for a unit that has the index at hand.
 */

import { assert } from "../../../platform/assert.ts";
import {
  addHits,
  addRows,
  type Aggregation,
  type Fuel,
  type Listing,
  mergeAggregations,
  mergeTags,
  type Page,
  pageOf,
  type Plan,
  type ReplyBuilder,
  sumStatistics,
} from "../../search/engine.ts";
import { asSteps, type Steps } from "../../steps.ts";
import type { Aggregated, Hits, Loading, Query, QueryTask, Results, Row, Tags, Terms } from "./messages.ts";

/** The most keys that a question names, and their most bytes. A longer page is loaded by executing the query again. */
export const NAMED_KEYS_MAX = 1024;
const NAMED_BYTES_MAX = 128 << 10;
/**
 * A query that is executed again also loads this many hits on either side of its page, which writes may have shifted.
 * Each further execution multiplies that, so the margins soon include all hits.
 */
const MARGIN = { first: 8, factor: 16 } as const;
const NO_ROWS: ReadonlyMap<string, Row> = new Map();

/** The parts among which the documents of an index are divided, such as its slots. */
export interface IndexParts {
  readonly count: number;
  /** Gives the task to all parts, and returns their results. */
  ask<T extends QueryTask>(task: T): Steps<readonly Results[T["phase"]][]>;
}

/** One FT.SEARCH, FT.AGGREGATE or FT.TAGVALS. Each part's share of the reply is that of one moment. */
export class Rounds {
  #statistics: Terms | undefined;

  /** @param plan the plan of `query` */
  constructor(
    private readonly fuel: Fuel,
    private readonly parts: IndexParts,
    private readonly query: Query,
    private readonly plan: Plan,
  ) {}

  *reply<R>(builder: ReplyBuilder<R>): Steps<R> {
    const { output } = this.plan;
    if ("tagField" in output) return yield* this.#tags(builder);
    const total = "stages" in output ? yield* this.#addRows(builder) : yield* this.#list(output, builder);
    return yield* asSteps(builder.finish(total));
  }

  *#tags<R>(builder: ReplyBuilder<R>): Steps<R> {
    yield* mergeTags(this.fuel, (yield* this.#execute()) as Tags[], builder);
    return yield* asSteps(builder.finishSet());
  }

  /** Returns the rows of an FT.AGGREGATE instead of its reply. */
  *aggregation(): Steps<Aggregation> {
    const { fuel, plan } = this;
    assert("stages" in plan.output, "only an aggregation has rows");
    return yield* mergeAggregations(fuel, plan, plan.output, (yield* this.#execute()) as Aggregated[]);
  }

  *#addRows(builder: ReplyBuilder<unknown>): Steps<number> {
    const { rows, total } = yield* this.aggregation();
    yield* addRows(this.fuel, rows, builder);
    return total;
  }

  *#execute(loading?: Loading): Steps<readonly Results["execute"][]> {
    const { parts, query, plan } = this;
    if (plan.needsStatistics && parts.count > 1) {
      this.#statistics ??= sumStatistics(yield* parts.ask({ phase: "terms", query }));
    }
    return yield* parts.ask({ phase: "execute", query, statistics: this.#statistics, loading });
  }

  /** Adds the hits of the page to `builder`, and returns the number of all matches. */
  *#list(listing: Listing, builder: ReplyBuilder<unknown>): Steps<number> {
    const { fuel, plan } = this;
    let loading = this.#firstLoading(listing);
    for (let margin: number = MARGIN.first;; margin *= MARGIN.factor) {
      const page = yield* pageOf(fuel, plan, listing, (yield* this.#execute(loading)) as Hits[], margin);
      const loaded = yield* this.#load(page);
      if (loaded.size === page.unloaded) {
        yield* addHits(fuel, listing, page.hits, loaded, builder);
        return page.total;
      }
      loading = page.range;
    }
  }

  #firstLoading({ offset, count }: Listing): Loading {
    const { parts } = this;
    if (parts.count === 1) return { of: "page" };
    // A part with no more than its share of the first page loads at once, so that a lookup takes a single round.
    return { of: "few", count: offset === 0 ? Math.ceil(count / parts.count) : 0 };
  }

  /** Loads the page's unloaded documents, by key. It leaves out those that have changed, and all if there are too many. */
  *#load({ hits, unloaded }: Page): Steps<ReadonlyMap<string, Row>> {
    if (unloaded === 0 || unloaded > NAMED_KEYS_MAX) return NO_ROWS;
    const keys: [string, number][] = [];
    for (const { key, unloadedAt } of hits) {
      if (unloadedAt !== undefined) keys.push([key, unloadedAt]);
      yield;
    }
    if (keys.reduce((bytes, [key]) => bytes + key.length, 0) > NAMED_BYTES_MAX) return NO_ROWS;
    const loaded = new Map<string, Row>();
    for (const { rows } of yield* this.parts.ask({ phase: "load", query: this.query, keys })) {
      for (const { key, row } of rows) {
        loaded.set(key, row);
        yield;
      }
    }
    return loaded;
  }
}
