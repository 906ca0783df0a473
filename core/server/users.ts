/** Brings the `user` lines or the `aclfile` of `kv server` into the cluster, which stores the users. */

import { Serial } from "../platform/serial.ts";
import { type Declaration, lineFor, requestFor } from "./declarations.ts";
import { chooseLogins, type LoginChoice, pastUserOf, type Start } from "./login_choice.ts";
import { type LoginRecord, readRecord, recordOf, writeRecord } from "./login_record.ts";
import { NextPassword, type PasswordFile } from "./next_password.ts";
import { recordIfPossible, ringOf, type ServerParts, withClient } from "./parts.ts";
import { needsAnnouncement, PasswordAnnouncer } from "./password.ts";
import { defaultUserOf, type LoginState } from "../acl/passwords.ts";
import { Acl, lineOf, userWith } from "../acl/rules.ts";
import { editing } from "../acl/users.ts";
import type { Client } from "../client/api.ts";
import type { Credentials } from "../cluster/credentials.ts";
import { readSavedRing } from "../cluster/rings.ts";
import type { AclFile } from "../frontend/accounts.ts";
import type { EarlyLogins } from "../frontend/loading/accounts.ts";
import { known } from "../platform/assert.ts";
import { KvError, quietly, reasonOf } from "../platform/errors.ts";
import { DEFAULT_USER } from "../platform/password.ts";
import { hashOfPassword } from "../platform/password_hash.ts";
import type { Cancel, Disk } from "../platform/ports.ts";
import { historyOf } from "../ring/login_history.ts";
import { membersOf, type Ring } from "../ring/ring.ts";
import type { ChangeUserRequest, ConfiguredPassword } from "../../proto/gen/kv/v1/admin.ts";
import type { SavedLogins, User } from "../../proto/gen/kv/v1/ring.ts";

const RETRY_MS = 200;
/** A start that has waited this long for a master says so. */
const QUIET_MS = 2000;
/** A warning names at most this many users. */
const NAMED_MAX = 10;

export interface UserOptions {
  readonly disk: Disk;
  readonly directory: string;
  readonly isAlone: boolean;
  readonly credentials: Credentials;
  /** The password that the server was started with. `declared` has its users. */
  readonly password: string | undefined;
  readonly declared: readonly Declaration[];
  /** When the file with that password was last written. Undefined if it does not come from a file. */
  readonly passwordEditedAtMs?: number | undefined;
  /** The file that has the password of the next start, if there is one. */
  readonly nextPasswordFile?: PasswordFile | undefined;
}

/**
 * The state by which a server checks logins while it still loads its data: its saved ring, and what its files declare.
 */
interface EarlyState {
  readonly saved: Ring | undefined;
  readonly start: Start;
  /** The cached result of `chooseLogins`, and the ring for which it was computed. */
  chosen?: { readonly ring: Ring; readonly choice: LoginChoice };
}

/** The users and the password in the files of one machine. */
export class DeclaredUsers {
  readonly #atStart: readonly Declaration[];
  /** The password that the next start will have. */
  #password: string | undefined;
  /** The state by which logins are checked during the load. It is read at the first login. */
  #early: EarlyState | undefined;
  readonly #writes = new Serial();

  constructor(private readonly options: UserOptions) {
    this.#atStart = options.declared;
    this.#password = options.password;
  }

  /** The logins that the Redis port accepts while the server loads. */
  get logins(): EarlyLogins {
    const declared = this.#atStart.find(({ name }) => name === DEFAULT_USER);
    return {
      isNeeded: declared !== undefined && !new Acl(userWith(DEFAULT_USER, declared.rules)).accepts(""),
      accepts: (user, password) => this.#acceptsEarly(user, password),
      knows: (name) => this.#knowsEarly(name),
      userOf: (name) => this.#earlyUser(name),
    };
  }

  /** Returns the newest known ring, and which users and password this start will apply from the machine's files. */
  #earlyView(): { readonly ring: Ring | undefined } & Omit<LoginChoice, "overruled"> {
    const { credentials: { rings }, directory, disk } = this.options;
    const early = this.#early ??= {
      saved: quietly(() => readSavedRing(disk, `${directory}/node`)),
      start: this.#startAfter(quietly(() => this.#recorded())),
    };
    const ring = rings.ring ?? early.saved;
    return { ring, ...earlyChoice(early, ring) };
  }

  /** The user of this name, as the cluster will probably have it after this start. */
  #expectedUser(name: string): User | undefined {
    const { ring, taken } = this.#earlyView();
    const declared = this.#atStart.find((each) => each.name === name);
    const stored = ring?.users?.find((user) => user.name === name);
    return declared !== undefined && (taken.has(name) || stored === undefined)
      ? userWith(name, declared.rules)
      : stored;
  }

  #knowsEarly(name: string): boolean {
    const user = this.#expectedUser(name);
    return user !== undefined && new Acl(user).isOn;
  }

  #earlyUser(name: string): User {
    const { ring } = this.#earlyView();
    const user = this.#expectedUser(name);
    if (name !== DEFAULT_USER) return known(user, "only a known user logs in early");
    return defaultUserOf(
      { ...ring, users: user === undefined ? [] : [user] },
      this.options.credentials.configured,
    );
  }

  /**
   * Whether a login is valid while the server loads its data. A login from the files is valid if this start is going to
   * store it in the cluster. Otherwise the newest known ring decides, since it may have revoked the login.
   */
  #acceptsEarly(name: string, password: string): boolean {
    const { configured } = this.options.credentials;
    const { ring, taken, takesPassword } = this.#earlyView();
    if (name === DEFAULT_USER && takesPassword && hashOfPassword(password) === configured?.hash) return true;
    const declared = this.#atStart.find((each) => each.name === name);
    const state: LoginState = ring ?? {};
    const users = declared !== undefined && taken.has(name)
      ? [userWith(name, declared.rules)]
      : state.users ?? [];
    if (name !== DEFAULT_USER) {
      return declared !== undefined &&
        users.some((user) => user.name === name && new Acl(user).accepts(password));
    }
    const acl = new Acl(defaultUserOf({ ...state, users }, configured));
    const takesDeclaration = declared !== undefined && taken.has(name);
    return (takesDeclaration || !acl.takesAnyPassword) && acl.accepts(password);
  }

  /**
   * Puts an archive's passwords and login history into the ring. The loader calls it while the cluster still refuses
   * clients.
   */
  async restore(parts: ServerParts, client: Client, restored: SavedLogins): Promise<void> {
    const configured = this.#configured(parts, false);
    await client.admin.changeUser({ ...editing([]), passwords: { added: [], configured, restored } });
  }

  /**
   * Gives the cluster what `chooseLogins` takes from the files, and waits for a master if it needs one. Resolves with
   * what stops the announcements of the password.
   */
  async apply(parts: ServerParts): Promise<Cancel> {
    const { isAlone, nextPasswordFile } = this.options;
    const start = this.#startAfter(this.#recorded());
    const { choice, isPasswordStored } = await this.#store(parts, start);
    this.#warnOfOverruled(parts, choice);
    if (start.before?.password !== undefined && start.now.password === undefined) {
      warnOfRemovedPassword(parts);
    }
    const overruled = new Set(isAlone ? choice.overruled : []);
    const record = () => recordIfPossible(parts, () => this.#write({ ...start.now, overruled }));
    const isPending = isChange(start, choice) && !isPasswordStored;
    if (!isPending) await record();
    const configured = this.#configured(parts, isPending);
    const stops = [new PasswordAnnouncer(parts, configured, record).start()];
    if (nextPasswordFile !== undefined) {
      stops.push(new NextPassword(parts, nextPasswordFile, configured).start());
    }
    return () => stops.forEach((stop) => stop());
  }

  /**
   * Stores the chosen users and password, and retries until a master takes them. Each attempt chooses anew, since
   * another machine or a command may have come first.
   */
  async #store(
    parts: ServerParts,
    start: Start,
  ): Promise<{ choice: LoginChoice; isPasswordStored: boolean }> {
    let tellAtMs = parts.clock.monotonicMs() + QUIET_MS;
    for (;;) {
      const ring = ringOf(parts);
      const choice = chooseLogins(start, ring);
      const configured = this.#configured(parts, isChange(start, choice));
      // The password must be valid before the Redis port opens. Anything else can follow in the background.
      const isUrgent = (configured.password !== undefined || configured.isChanged) &&
        needsAnnouncement(ring, configured);
      const request = this.#requestOf(ring, start, choice, isUrgent ? configured : undefined);
      try {
        if (request !== undefined) await withClient(parts, ({ admin }) => admin.changeUser(request));
        return { choice, isPasswordStored: isUrgent };
      } catch (error) {
        if (!(error instanceof KvError && isTemporary(error))) throw error;
        if (parts.clock.monotonicMs() >= tellAtMs) {
          parts.tell(`waiting to store the users: ${error.message}`);
          tellAtMs = Infinity;
        }
        await parts.clock.sleep(RETRY_MS);
      }
    }
  }

  /**
   * Builds the request that stores the chosen users and password in the cluster, or returns undefined if the ring has
   * them already.
   */
  #requestOf(
    ring: Ring,
    { now, declared }: Start,
    { taken }: LoginChoice,
    configured: ConfiguredPassword | undefined,
  ): ChangeUserRequest | undefined {
    const changed = changedAmong(this.#atStart.filter(({ name }) => taken.has(name)), ring.users ?? []);
    const dropped = [...taken].filter((name) => !now.users.has(name));
    const history = historyOf(ring);
    const past = new Map(history.users.map(({ name, line }) => [name, line]));
    const lines = [...taken]
      .map((name) => ({ ...pastUserOf(name, now), changedAtMs: declared.get(name)?.editedAtMs }))
      .filter(({ name, line }) => past.get(name) !== line);
    const hasNews = changed.length + dropped.length + lines.length > 0;
    if (!hasNews && configured === undefined) return undefined;
    return { ...requestFor(changed, dropped, configured), file: { lines, historyVersion: history.version } };
  }

  #warnOfOverruled(parts: ServerParts, { overruled }: LoginChoice): void {
    const declared = this.#atStart.filter(({ name }) => overruled.has(name));
    const names = changedAmong(declared, ringOf(parts).users ?? []).map(({ name }) => name);
    if (names.length === 0) return;
    const text = "the cluster keeps its own users, unlike this machine's file, which may be older. " +
      "ACL SETUSER changes them";
    parts.log("warn", text, { users: names.slice(0, NAMED_MAX).join(), count: names.length });
  }

  /**
   * Replaces the cluster's users by the declared ones, for ACL LOAD. A user of `kv user add` that no rule or file has
   * touched stays, since its token could not be made again.
   */
  async load(
    declared: readonly Declaration[],
    ...[users, account]: Parameters<AclFile["load"]>
  ): Promise<void> {
    const before = this.#recorded();
    const now = recordOf(declared, this.#password);
    const dropped = users
      .filter(({ name, acl }) => !now.users.has(name) && (acl !== undefined || before?.users.has(name)))
      .map(({ name }) => name);
    const lines = [...now.users.keys(), ...dropped].map((name) => pastUserOf(name, now));
    await account.changeUsers({ ...requestFor(changedAmong(declared, users), dropped), file: { lines } });
    await this.#write(now);
  }

  /**
   * Records what CONFIG REWRITE has written. That is in force already, so the next start must not take it for a change.
   *
   * @param declared undefined if the users are in an ACL file, which CONFIG REWRITE leaves alone
   */
  async rewritten(
    declared: readonly Declaration[] | undefined,
    requirepass: string | undefined,
  ): Promise<void> {
    this.#password = requirepass || this.options.password;
    const now = recordOf(declared ?? [], this.#password);
    await this.#write(declared === undefined ? { ...this.#recorded() ?? now, password: now.password } : now);
  }

  /** Notes that the files now declare these users, and that the cluster has them. */
  record(declared: readonly Declaration[]): Promise<void> {
    return this.#write(recordOf(declared, this.#password));
  }

  #startAfter(before: LoginRecord | undefined): Start {
    const { isAlone, password, passwordEditedAtMs, credentials } = this.options;
    return {
      isAlone,
      before,
      now: recordOf(this.#atStart, password),
      declared: new Map(this.#atStart.map((each) => [each.name, each])),
      passwordHash: credentials.configured?.hash,
      passwordEditedAtMs,
    };
  }

  #configured({ node }: ServerParts, isChanged: boolean): ConfiguredPassword {
    const declaresDefault = this.#atStart.some(({ name }) => name === DEFAULT_USER);
    return {
      machine: node.self.id,
      password: this.options.credentials.configured,
      isChanged,
      declaresDefault,
    };
  }

  #recorded(): LoginRecord | undefined {
    return readRecord(this.options.disk, this.options.directory);
  }

  #write(record: LoginRecord): Promise<void> {
    return this.#writes.run(() => writeRecord(this.options.disk, this.options.directory, record));
  }
}

/**
 * Whether this start changes the cluster's password. The first password of a cluster is no change: the master takes it
 * from whichever machine comes first.
 */
function isChange({ isAlone, before }: Start, { takesPassword }: LoginChoice): boolean {
  return takesPassword && (isAlone || before !== undefined);
}

function warnOfRemovedPassword(parts: ServerParts): void {
  const effect = membersOf(ringOf(parts)).length > 1
    ? 'The cluster still needs one. To let everybody in, restart all servers without it, and send CONFIG SET requirepass ""'
    : "Clients now need none, unless the rules of the user default ask for one";
  parts.log("warn", `this server has started without the password of its last start. ${effect}`);
}

function isTemporary(error: KvError): boolean {
  const { code } = error;
  return code === "unavailable" || code === "outcome-unknown" || reasonOf(error) === "stale-history";
}

/**
 * Returns which users and password this start will apply from the machine's files, as far as is known while it loads
 * its data. Without a ring, or while a new cluster is being filled, the login history is unknown, and only a standalone
 * server can go by its file.
 */
function earlyChoice(early: EarlyState, ring: Ring | undefined): Omit<LoginChoice, "overruled"> {
  const { start } = early;
  if (ring === undefined || ring.loading !== undefined) {
    const isExempt = start.isAlone && !ring?.loading?.cut;
    return { taken: new Set(isExempt ? start.now.users.keys() : []), takesPassword: isExempt };
  }
  if (early.chosen?.ring !== ring) early.chosen = { ring, choice: chooseLogins(start, ring) };
  return early.chosen.choice;
}

/**
 * Returns the declarations that differ from the stored users. A user whose line is the same must stay as it is: a line
 * shows the grants of `kv user allow` only as patterns.
 */
function changedAmong(declared: readonly Declaration[], users: readonly User[]): Declaration[] {
  const present = new Set(users.map(lineOf));
  return declared.filter((each) => !present.has(lineFor(each)));
}
