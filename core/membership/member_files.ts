/** The files in the directory of `kv server` that say which ensemble it belongs to. */

import { SECRETS_NAME } from "../cluster/secrets.ts";
import { KvError, messageOf, quietly } from "../platform/errors.ts";
import type { Address, Disk } from "../platform/ports.ts";
import { readWhole, replaceFileNow } from "../platform/replace_file.ts";
import { Generation } from "../../proto/gen/kv/v1/peers.ts";

/**
 * The empty file that marks a directory as one of several replicas, so that it must not start alone. Version 0.4 has
 * only this file.
 */
const MARKER_NAME = "member";
const MEMBER_NAME = "member.json";
/**
 * The file that says who has made the directory a standalone server's, by `kv admin recover --alone` or `keep-only`.
 */
const ALONE_NAME = "alone";
/**
 * The file of a standalone server that was a member. It keeps the server at its address, so that the machines that it
 * has left find it.
 */
const FORMER_NAME = "former-member.json";
/** The empty file that marks a machine as drained, and gone for good. */
const DRAINED_NAME = "drained";

/**
 * The mode of the membership files. Only their owner may read them, because `member.json` has the private key of the
 * ZooKeeper ensemble's certificate.
 */

export interface Member {
  /** The machine's address when it joined. */
  readonly address: Address;
  readonly generation: Generation;
}

export interface FormerMember {
  /** The address that the machine's node had as a member. */
  readonly address: Address;
  /**
   * When an operator told the machine to go on without its peers. The time is compared with the numbers of the
   * ensemble's generations, which are wall clock times too.
   */
  readonly aloneSince: number;
}

/** The error that ends the work of a machine that was drained, or keeps it from beginning. */
export class DrainedError extends KvError {
  override name = "DrainedError";
  constructor(directory: string) {
    const what = "this machine was drained, and is no longer part of its cluster";
    super("refused", `${what}. Only an empty directory can join again: stop kv, and delete ${directory}`);
  }
}

export class MemberFiles {
  constructor(private readonly disk: Disk, private readonly directory: string) {}

  isMember(): boolean {
    return this.#exists(MARKER_NAME) || this.#exists(MEMBER_NAME);
  }

  /**
   * Reads `member.json`, or returns undefined if there is none.
   *
   * @throws KvError `damaged`
   */
  member(): Member | undefined {
    const text = this.#read(MEMBER_NAME);
    if (text === undefined) return undefined;
    try {
      return parseMember(text);
    } catch (error) {
      throw new KvError(
        "damaged",
        `${this.directory}/${MEMBER_NAME} is corrupt: ${
          messageOf(error)
        }. Delete it. The machine keeps its data, ` +
          "and learns the rest from its peers",
      );
    }
  }

  /**
   * Records on disk that the machine is a member of a ZooKeeper ensemble. `member` is undefined for an ensemble that
   * release 0.4 has founded, which needs only the marker file.
   */
  save(member?: Member): void {
    if (member !== undefined) this.#write(MEMBER_NAME, `${JSON.stringify(member)}\n`);
    if (!this.#exists(MARKER_NAME)) this.#write(MARKER_NAME, "");
    if (this.#exists(FORMER_NAME)) this.#remove(FORMER_NAME);
  }

  /**
   * Reads `former-member.json`, or returns undefined if there is none.
   *
   * @throws KvError `damaged`
   */
  formerMember(): FormerMember | undefined {
    const text = this.#read(FORMER_NAME);
    if (text === undefined) return undefined;
    const { address, aloneSince } = quietly(() => JSON.parse(text)) ?? {};
    if (typeof address === "string" && Number.isSafeInteger(aloneSince)) return { address, aloneSince };
    throw new KvError(
      "damaged",
      `${this.directory}/${FORMER_NAME} is corrupt. Make sure that the machines that this one has left stay off, ` +
        "and delete it",
    );
  }

  saveFormerMember(former: FormerMember): void {
    this.#write(FORMER_NAME, `${JSON.stringify(former)}\n`);
  }

  /** The operator who has told the machine to go on alone; undefined if nobody has. */
  aloneBy(): string | undefined {
    return this.#read(ALONE_NAME);
  }

  markAlone(by: string): void {
    this.#write(ALONE_NAME, by);
  }

  isDrained(): boolean {
    return this.#exists(DRAINED_NAME);
  }

  /** Throws a DrainedError if this machine was drained. */
  checkNotDrained(): void {
    if (this.isDrained()) throw new DrainedError(this.directory);
  }

  /**
   * Records that the machine was drained. It also deletes `member.json` and the secrets, so that its disk no longer has
   * the ensemble's private key.
   */
  markDrained(): void {
    this.#write(DRAINED_NAME, "");
    this.#remove(MEMBER_NAME);
    this.#remove(SECRETS_NAME);
  }

  /**
   * Deletes the files that make the directory a member's. The mark of `recover --alone` goes last, so that a start
   * after a crash repeats the conversion.
   */
  remove(): void {
    for (const name of [SECRETS_NAME, MEMBER_NAME, MARKER_NAME, ALONE_NAME]) this.#remove(name);
  }

  #remove(name: string): void {
    if (this.#exists(name)) this.disk.remove(`${this.directory}/${name}`);
    this.disk.syncDirectoryNow(this.directory);
  }

  #exists(name: string): boolean {
    return this.disk.exists(`${this.directory}/${name}`);
  }

  #read(name: string): string | undefined {
    const content = readWhole(this.disk, `${this.directory}/${name}`);
    return content && new TextDecoder().decode(content);
  }

  #write(name: string, text: string): void {
    replaceFileNow(this.disk, this.directory, name, new TextEncoder().encode(text));
  }
}

/** Parses `member.json`. Its errors quote nothing, since the text has a private key. */
function parseMember(text: string): Member {
  try {
    const { address, generation: fields } = JSON.parse(text);
    const generation = Generation.decode(Generation.encode(fields).finish());
    if (typeof address === "string" && generation.id !== "" && generation.key !== "") {
      return { address, generation };
    }
  } catch {
    throw new Error("it is not the JSON that kv writes");
  }
  throw new Error("it lacks the address or the generation");
}
