/** Brings the `user` lines or the `aclfile` of `kv server` into the cluster, which stores the users. */

import { dirname } from "node:path";
import { hasPeers } from "./machine.ts";
import { needsAnnouncement, PasswordAnnouncer } from "./password.ts";
import { clientOptionsOf, pathOf, type Plan, wrongDirective } from "./plan.ts";
import { quietly } from "../framework/io.ts";
import {
  type Declaration,
  declarationsOf,
  requestFor,
  type UserLine,
  userLinesIn,
} from "../user/declarations.ts";
import { defaultUserOf, type LoginState } from "../../core/acl/passwords.ts";
import { Acl, lineOf, userWith } from "../../core/acl/rules.ts";
import { readSavedRing } from "../../core/cluster/rings.ts";
import type { AclFile } from "../../core/frontend/accounts.ts";
import type { EarlyLogins } from "../../core/frontend/lobby.ts";
import type { DataNode } from "../../core/node/data_node.ts";
import { known } from "../../core/platform/assert.ts";
import { bytesFromBinary, bytesFromText } from "../../core/platform/bytes.ts";
import { hashOfToken } from "../../core/platform/certificates.ts";
import { systemDisk } from "../../core/platform/disk.ts";
import { KvError, messageOf } from "../../core/platform/errors.ts";
import { DEFAULT_USER, hashOfPassword } from "../../core/platform/password.ts";
import type { Address, Cancel, World } from "../../core/platform/ports.ts";
import { readWhole, replaceFileNow } from "../../core/platform/replace_file.ts";
import { systemClock } from "../../core/platform/system.ts";
import { utf8 } from "../../core/platform/text.ts";
import { fileLines } from "../../core/platform/text_input.ts";
import type { ConfiguredPassword } from "../../proto/gen/kv/v1/admin.ts";
import type { User } from "../../proto/gen/kv/v1/ring.ts";

/** Has a line for each user that this machine has last declared: a digest of its rules, and its name. */
const RECORD = "declared-users";
/** The name under which the record has the server's password. No user has it. */
const PASSWORD = "";
const RETRY_MS = 200;

const lineFor = ({ name, rules }: Declaration) => lineOf(userWith(name, rules));

/** What the logins of a starting server depend on. It is read at the first of them. */
interface EarlyState {
  readonly saved: LoginState | undefined;
  /** The digests of the last start, and of this one. */
  readonly before: ReadonlyMap<string, string> | undefined;
  readonly now: ReadonlyMap<string, string>;
}

export class DeclaredUsers implements AclFile {
  readonly #path: string | undefined;
  readonly #atStart: readonly Declaration[];
  /** The password that the next start will have. */
  #password: string | undefined;
  #early: EarlyState | undefined;

  /** @throws KvError `invalid` */
  constructor(private readonly plan: Plan) {
    this.#path = pathOf(plan, "aclfile");
    this.#password = plan.password;
    if (this.#path !== undefined && plan.users.length > 0) {
      throw wrongDirective(
        plan,
        "aclfile",
        `it cannot be combined with user lines, as at ${plan.users[0]!.place}`,
      );
    }
    this.#atStart = this.#read();
  }

  get aclFile(): AclFile | undefined {
    return this.#path === undefined ? undefined : this;
  }

  /** For the time before the Redis port serves. */
  get logins(): EarlyLogins {
    const declared = this.#atStart.find(({ name }) => name === DEFAULT_USER);
    return {
      isNeeded: declared !== undefined && !new Acl(userWith(DEFAULT_USER, declared.rules)).accepts(""),
      accepts: (user, password) => this.#acceptsEarly(user, password),
    };
  }

  /** What this start will store is valid. For the rest the newest known ring decides, since it may have revoked it. */
  #acceptsEarly(name: string, password: string): boolean {
    const { credentials: { rings, configured }, directory, typed } = this.plan;
    const { saved, before, now } = this.#early ??= {
      saved: quietly(() => readSavedRing(systemDisk, `${directory}/node`)),
      before: quietly(() => this.#recorded()),
      now: this.#digests(this.#atStart),
    };
    const isNew = (name: string) => before?.get(name) !== now.get(name);
    if (name === DEFAULT_USER && isNew(PASSWORD) && hashOfPassword(password) === configured?.hash) {
      return true;
    }
    const declared = this.#atStart.find((each) => each.name === name);
    const state: LoginState = rings.ring ?? saved ?? {};
    const users = declared !== undefined && (!hasPeers(typed) || isNew(name))
      ? [userWith(name, declared.rules)]
      : state.users ?? [];
    if (name !== DEFAULT_USER) {
      return declared !== undefined &&
        users.some((user) => user.name === name && new Acl(user).accepts(password));
    }
    const acl = new Acl(defaultUserOf({ ...state, users }, configured));
    return (declared !== undefined || !acl.takesAnyPassword) && acl.accepts(password);
  }

  /**
   * A lone server sets all that it declares, as Redis does. One of several sets only what has changed since its last
   * start, so that its restart does not undo what was done through the others. Waits for a master if it needs one.
   * Resolves with what stops the announcements of the password.
   */
  async apply(node: DataNode, world: World): Promise<Cancel> {
    const before = this.#recorded();
    const now = this.#digests(this.#atStart);
    const isNew = (name: string) => before.get(name) !== now.get(name);
    const declared = this.#atStart.filter(({ name }) => world.isAlone || isNew(name));
    const dropped = [...before.keys()].filter((name) => name !== PASSWORD && !now.has(name));
    const hasRecord = systemDisk.exists(`${this.plan.directory}/${RECORD}`);
    const configured = {
      machine: node.self.id,
      password: this.plan.credentials.configured,
      // A machine that joins may have an old file.
      isChanged: isNew(PASSWORD) && (world.isAlone === true || hasRecord),
      declaresDefault: now.has(DEFAULT_USER),
    };
    const ring = known(node.ring, "the ring of a node that is ready");
    // The password must be valid before the Redis port opens. Anything else can follow in the background.
    const isUrgent = (configured.password !== undefined || configured.isChanged) &&
      needsAnnouncement(ring, configured);
    if (declared.length + dropped.length > 0 || isUrgent) {
      await this.#store(node.address, declared, dropped, isUrgent ? configured : undefined);
    }
    const isPending = configured.isChanged && !isUrgent;
    const record = () => this.#record(this.#atStart);
    if (!isPending && ([...before.keys(), ...now.keys()].some(isNew) || !hasRecord && !world.isAlone)) {
      record();
    }
    return new PasswordAnnouncer(this.plan, node, world, { ...configured, isChanged: isPending }, record)
      .start();
  }

  async #store(
    node: Address,
    declared: readonly Declaration[],
    dropped: readonly string[],
    configured: ConfiguredPassword | undefined,
  ): Promise<void> {
    const client = (await import("../../core/client/connect.ts")).connect(node, clientOptionsOf(this.plan));
    using _ = { [Symbol.dispose]: () => client.close() };
    for (let tries = 1;; tries++) {
      try {
        const changed = changedAmong(declared, (await client.ring()).users ?? []);
        if (changed.length + dropped.length === 0 && configured === undefined) return;
        await client.admin.changeUser(requestFor(changed, dropped, configured));
        return;
      } catch (error) {
        if (!(error instanceof KvError && ["unavailable", "outcome-unknown"].includes(error.code))) {
          throw error;
        }
        if (tries === 10) this.plan.io.err(`waiting to store the users: ${error.message}`);
        await systemClock.sleep(RETRY_MS);
      }
    }
  }

  /** A user of `kv user add` that no rule or file has touched stays, since its token could not be made again. */
  async load(...[users, account]: Parameters<AclFile["load"]>): Promise<void> {
    const declared = this.#read();
    const before = this.#recorded();
    const now = this.#digests(declared);
    const dropped = users.filter(({ name, acl }) =>
      !now.has(name) && (acl !== undefined || before.has(name))
    );
    await account.changeUsers(requestFor(changedAmong(declared, users), dropped.map(({ name }) => name)));
    this.#record(declared);
  }

  save(users: readonly User[]): void {
    const content = bytesFromBinary(users.map((user) => `${lineOf(user)}\n`).join(""));
    const declared = users.map((user) => ({ name: user.name, rules: Acl.shown(user).rules }));
    const path = this.#path!;
    const draft = `${path}.new`;
    try {
      if (utf8(content) === undefined) throw new Error("a name or pattern is not UTF-8");
      Deno.writeFileSync(draft, content, { mode: 0o600 });
      // A pattern that ends in a parenthesis can end its selector early, and the next start would fail.
      this.#read(draft);
      using file = Deno.openSync(draft);
      file.syncSync();
      Deno.renameSync(draft, path);
      systemDisk.syncDirectoryNow(dirname(path));
    } catch (cause) {
      throw new KvError("refused", `${path} was not saved: ${messageOf(cause)}`, {}, { cause });
    }
    this.#record(declared);
  }

  /** For CONFIG REWRITE: the words of the lines that replace this one. Undefined if its user has not changed. */
  replacementOf(line: UserLine, users: readonly User[]): string[][] | undefined {
    const declaration = this.#declared([line])[0]!;
    const user = users.find(({ name }) => name === declaration.name);
    if (user === undefined) return [];
    if (lineOf(user) === lineFor(declaration)) return undefined;
    const words = ["user", user.name, ...Acl.shown(user).rules].map((word) => utf8(bytesFromBinary(word)));
    if (words.every((word) => word !== undefined)) return [words];
    throw new KvError("refused", `${line.place}: a pattern of this user is not UTF-8`);
  }

  /** CONFIG REWRITE has written what is in force, so the next start must not take it for a change. */
  rewritten(lines: readonly UserLine[], requirepass: string | undefined): void {
    this.#password = requirepass || this.plan.password;
    if (this.#path === undefined) return this.#record(this.#declared(lines));
    const digests = this.#recorded();
    for (const [name, digest] of this.#digests([])) digests.set(name, digest);
    this.#recordDigests(digests);
  }

  #read(path = this.#path): Declaration[] {
    const lines = path === undefined ? this.plan.users : userLinesIn(fileLines(path));
    return this.#declared(lines);
  }

  #declared(lines: readonly UserLine[]): Declaration[] {
    return declarationsOf(lines, this.plan.parameters.get("acl-pubsub-default") === "allchannels");
  }

  #digests(declared: readonly Declaration[]): Map<string, string> {
    const digests = new Map(declared.map((each) => [each.name, hashOfToken(lineFor(each))]));
    const password = this.#password;
    return password === undefined ? digests : digests.set(PASSWORD, hashOfToken(`requirepass ${password}`));
  }

  #recorded(): Map<string, string> {
    const text = new TextDecoder().decode(readWhole(systemDisk, `${this.plan.directory}/${RECORD}`));
    return new Map(text.matchAll(/^(\w+) (.*)$/gm).map(([, digest, name]) => [name!, digest!]));
  }

  #record(declared: readonly Declaration[]): void {
    this.#recordDigests(this.#digests(declared));
  }

  #recordDigests(digests: ReadonlyMap<string, string>): void {
    const text = [...digests].map(([name, digest]) => `${digest} ${name}\n`).join("");
    replaceFileNow(systemDisk, this.plan.directory, RECORD, bytesFromText(text));
  }
}

/** A user whose line is the same stays as it is: a line shows the grants of `kv user allow` only as patterns. */
function changedAmong(declared: readonly Declaration[], users: readonly User[]): Declaration[] {
  const present = new Set(users.map(lineOf));
  return declared.filter((each) => !present.has(lineFor(each)));
}
