/** The texts of scripts. A front end that lacks one asks the others, so together they are one cache. */

import { askPeers, type PeerPart } from "../peers.ts";
import type { ClientSession } from "../session.ts";
import type { Args } from "../../keyspace/redis/command.ts";
import { LruCache } from "../../platform/lru_cache.ts";
import { sha1Hex } from "../../platform/sha1.ts";

/** Of each of the three caches. */
export const TEXT_BYTES_MAX = 16 * 1024 * 1024;
/** So many fit into a question. */
const ASKED_MAX = 20;

/** The texts that this front end knows, by SHA-1. */
export class Texts {
  /** From SCRIPT LOAD. They have their own cache, so that a flood of generated EVALs does not evict them. */
  readonly loaded = new LruCache<string>(TEXT_BYTES_MAX, (text) => text.length);
  readonly evaluated = new LruCache<string>(TEXT_BYTES_MAX, (text) => text.length);
  readonly libraries = new LruCache<string>(TEXT_BYTES_MAX, (text) => text.length);
  flushes = 0;

  flush(): void {
    this.loaded.clear();
    this.evaluated.clear();
    this.flushes++;
  }

  script(sha: string): string | undefined {
    return this.loaded.get(sha) ?? this.evaluated.get(sha);
  }
}

/** @param title the command that needs it */
export async function fetchScript(
  session: ClientSession,
  title: string,
  sha: string,
): Promise<string | undefined> {
  const texts = session.shared(Texts), { flushes } = texts, answers = await askPeers(session, title, [sha]);
  const text = answers.flatMap(({ items }) => items).find((each) => sha1Hex(each) === sha);
  if (text !== undefined && texts.flushes === flushes) texts.loaded.set(sha, text);
  return text;
}

/** For each SHA-1 in lower case: 1 if any front end has its script, or else 0. */
export async function scriptsExist(session: ClientSession, shas: Args): Promise<number[]> {
  const found = new Set(known(session.server, "", shas));
  const others = shas.filter((sha) => sha.length === 40 && !found.has(sha));
  for (let at = 0; at < others.length; at += ASKED_MAX) {
    const answers = await askPeers(session, "script|exists", others.slice(at, at + ASKED_MAX));
    if (answers.length === 0) break;
    for (const sha of answers.flatMap(({ items }) => items)) found.add(sha);
  }
  return shas.map((sha) => Number(found.has(sha)));
}

const known: PeerPart = (server, _, shas) =>
  shas.filter((sha) => server.shared(Texts).script(sha) !== undefined);
const textOf: PeerPart = (server, _, [sha = ""]) => [server.shared(Texts).script(sha) ?? []].flat();

export const SCRIPT_PARTS: Readonly<Record<string, PeerPart>> = {
  "evalsha": textOf,
  "evalsha_ro": textOf,
  "script|exists": known,
  "script|flush": (server) => (server.shared(Texts).flush(), []),
};
