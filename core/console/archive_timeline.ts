/** The timeline of the archive, for the console's page. */

import { Serial } from "../platform/serial.ts";
import type { ArchiveTimeline } from "./api.ts";
import type { CommandAccess } from "./connect_lines.ts";
import type { Query } from "./query.ts";
import { timelineOf } from "../archive/inspection/timeline.ts";
import type { Archive } from "../archive/reading/archive.ts";
import { Catalog } from "../archive/reading/catalog.ts";
import { restoreCommand } from "../archive/reading/commands.ts";
import { findMoment } from "../archive/reading/find.ts";
import type { Clock } from "../platform/ports.ts";

/** Opens the archive, when a page first asks for it. Resolves with undefined if the server has no archive. */
export type OpenArchive = () => Promise<Archive | undefined>;

/**
 * The limits on the detail of a timeline. They are low, because it is computed in a server's process, and each request
 * to the store may cost money.
 */
const DETAIL = { pointsMax: 60, checkedObjectsMax: 2000 };
const CATALOG_MS = 5000;

/** Reads one timeline at a time, however many pages are open. */
export class ArchiveTimelines {
  #archive: Archive | undefined;
  #catalog: { readonly value: Catalog; readonly openedMs: number } | undefined;
  readonly #reads = new Serial();

  constructor(private readonly clock: Clock, private readonly openArchive: OpenArchive | undefined) {}

  read(query: Query, access: CommandAccess): Promise<ArchiveTimeline | null> {
    return this.#reads.run(() => this.#read(query, access));
  }

  async #read(query: Query, { flags, needs }: CommandAccess): Promise<ArchiveTimeline | null> {
    const [lengthMs, endMs, cut] = ["length", "end", "cut"].map((name) =>
      query.number(name, Number.MAX_SAFE_INTEGER)
    );
    const archive = this.#archive ??= await this.openArchive?.();
    if (archive === undefined) return null;
    const catalog = await this.#catalogOf(archive);
    const from = lengthMs ? (endMs || catalog.last.atMs) - lengthMs : 0;
    const window = { from, until: endMs || catalog.last };
    const { url, first, last, points, marks, gaps, steps, problems } = await timelineOf(
      catalog,
      window,
      DETAIL,
    );
    const chosen = cut ? await findMoment(catalog, { kind: "cut", cut }) : undefined;
    return {
      url,
      nowMs: this.clock.wallMs(),
      first,
      last,
      points,
      marks: marks.map(({ name, moment, isVoid }) => ({ name: isVoid ? `${name} (void)` : name, moment })),
      gaps,
      steps,
      problems,
      chosen: chosen &&
        { moment: chosen, command: restoreCommand(archive.named, chosen.cut, ...flags), needs },
    };
  }

  async #catalogOf(archive: Archive): Promise<Catalog> {
    const openedMs = this.clock.monotonicMs();
    if (this.#catalog === undefined || openedMs - this.#catalog.openedMs >= CATALOG_MS) {
      this.#catalog = { value: await Catalog.open(archive), openedMs };
    }
    return this.#catalog.value;
  }
}
