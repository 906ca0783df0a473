/** Runs a search outside a unit: it asks the owners of all slots, and merges their results. */

import { Cursors } from "./cursors.ts";
import type { CallOptions, Client } from "../client/api.ts";
import type { Args } from "../keyspace/protocol/args.ts";
import { CommandError, encodeReply, type Protocol } from "../keyspace/protocol/reply.ts";
import { decodeAnswers } from "../keyspace/redis/search/answers.ts";
import {
  type Catalog,
  type CatalogEntry,
  decodeCatalog,
  findIndex,
  noSuchIndex,
} from "../keyspace/redis/search/catalog.ts";
import type { Query, Question, Results, Task } from "../keyspace/redis/search/messages.ts";
import type { QueryKind } from "../keyspace/redis/search/queries.ts";
import { type IndexParts, Rounds } from "../keyspace/redis/search/rounds.ts";
import { INDEXES_KEY } from "../keyspace/redis/search/row.ts";
import { SlicedWork, type SlicePorts } from "../keyspace/sliced_work.ts";
import type { Steps } from "../keyspace/steps.ts";
import { readBinary } from "../platform/bytes.ts";
import {
  BytesBuilder,
  cursorOf,
  type IndexStatistics,
  infoReply,
  planQuery,
  timedOut,
} from "../keyspace/search/engine.ts";

/** The most attempts of a search, which begins again if its index is altered meanwhile. */
const ATTEMPTS_MAX = 5;
/** No timer can wait this long, so such a TIMEOUT counts as none. */
const TIMER_MS_MAX = 2 ** 31;

/**
 * Queries the search indexes of a cluster, with the rights of one client. Its methods reject with a CommandError or a
 * KvError.
 */
export class Searches {
  constructor(
    private readonly client: Client,
    private readonly ports: SlicePorts,
    private readonly options: Pick<CallOptions, "timeoutMs"> = {},
  ) {}

  async catalog(): Promise<Catalog> {
    return decodeCatalog(readBinary(await this.client.databases.indexes(INDEXES_KEY, this.options)));
  }

  /**
   * Returns each slot's current statistics of the index, even while that is being built, or undefined if it has been
   * dropped.
   */
  async status(entry: CatalogEntry): Promise<readonly IndexStatistics[] | undefined> {
    const owners = this.#ownersOf(entry);
    return await owners.run(owners.ask({ phase: "status" }));
  }

  /**
   * Runs a search, an aggregation or an info request on the named index, and returns its encoded reply in parts.
   *
   * @param args the words behind the index's name
   */
  async run(kind: QueryKind, name: string, args: Args, protocol: Protocol): Promise<Uint8Array[]> {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const entry = findIndex(await this.catalog(), name);
      if (entry === undefined) throw noSuchIndex(kind, name);
      const reply = kind === "info"
        ? await this.#info(entry, protocol)
        : await this.#query(entry, { kind, args }, protocol);
      if (reply !== undefined) return reply;
    }
    throw new CommandError("TRYAGAIN the definition of the index keeps changing");
  }

  /** Returns the cursors of the index with this name or alias. */
  async cursorsOf(name: string): Promise<Cursors> {
    const entry = findIndex(await this.catalog(), name);
    if (entry === undefined) throw noSuchIndex("aggregate", name);
    return this.#cursorsOf(entry);
  }

  #cursorsOf({ name }: CatalogEntry): Cursors {
    return new Cursors(this.client, this.ports, this.options, name);
  }

  async #info(entry: CatalogEntry, protocol: Protocol): Promise<Uint8Array[] | undefined> {
    const { definition, aliases } = entry;
    const owners = this.#ownersOf(entry);
    const statistics = await owners.run(owners.ask({ phase: "info" }));
    return statistics && [encodeReply(infoReply({ definition, aliases }, statistics, protocol), protocol)];
  }

  async #query(entry: CatalogEntry, query: Query, protocol: Protocol): Promise<Uint8Array[] | undefined> {
    const plan = planQuery(entry.definition, query.kind, query.args);
    const ring = await this.client.ring(this.options);
    const cursor = cursorOf(plan);
    const timeout = plan.timeoutMs < TIMER_MS_MAX ? new AbortController() : undefined;
    const cancel = timeout && this.ports.clock.after(plan.timeoutMs, () => timeout.abort(timedOut(plan)));
    const owners = this.#ownersOf(entry, timeout?.signal);
    const parts: IndexParts = {
      count: ring.slots.length,
      ask: (task) => owners.ask(task),
    };
    const { work } = owners;
    const rounds = new Rounds(work, parts, query, plan);
    if (cursor === undefined) {
      return await owners.run(rounds.reply(new BytesBuilder(work, protocol))).finally(cancel);
    }
    const result = await owners.run(rounds.aggregation()).finally(cancel);
    return result && await this.#cursorsOf(entry).open(work, result, cursor, protocol);
  }

  #ownersOf({ id }: CatalogEntry, signal?: AbortSignal): IndexOwners {
    const options = signal === undefined ? this.options : { ...this.options, signal };
    return new IndexOwners(this.client, id, new SlicedWork(this.ports), options);
  }
}

/** Thrown when an owner no longer has the definition. */
class Dropped extends Error {}

/** Runs steps that ask the owners of all slots about one index. The steps stand still while a question is in flight. */
class IndexOwners {
  /** Settles when the question in flight has its answers. */
  #answered: Promise<unknown> | undefined;

  /** @param work the work that runs the steps, and later reads the lists in the answers */
  constructor(
    private readonly client: Client,
    private readonly id: string,
    readonly work: SlicedWork,
    private readonly options: CallOptions,
  ) {}

  /** Gives a task to all owners, and returns the results of all slots. Only {@link run} can take these steps. */
  *ask<T extends Task>(task: T): Steps<readonly Results[T["phase"]][]> {
    const question: Question = { id: this.id, task };
    let pieces: Uint8Array[] = [];
    this.#answered = this.client.databases.search(JSON.stringify(question), this.options).then((all) =>
      pieces = all
    );
    yield;
    return (yield* decodeAnswers<Results[T["phase"]]>(this.work, pieces)).flatMap((answer) => {
      if (answer.outcome === "dropped") throw new Dropped();
      if (answer.outcome === "error") throw new CommandError(answer.text);
      return answer.parts;
    });
  }

  /**
   * Resolves with the result of the steps, or with undefined if the index has been dropped or redefined meanwhile. If the
   * signal aborts, it rejects with the signal's reason.
   */
  async run<T>(steps: Steps<T>): Promise<T | undefined> {
    try {
      for (;;) {
        const step = await this.work.run(this.#untilQuestion(steps));
        if (step.done) return step.value;
        await this.#answered;
        this.#answered = undefined;
      }
    } catch (error) {
      if (error instanceof Dropped) return undefined;
      throw this.options.signal?.reason ?? error;
    }
  }

  *#untilQuestion<T>(steps: Steps<T>): Steps<IteratorResult<void, T>> {
    for (;;) {
      this.options.signal?.throwIfAborted();
      const step = steps.next();
      if (step.done || this.#answered !== undefined) return step;
      yield;
    }
  }
}
