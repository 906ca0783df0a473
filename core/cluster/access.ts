/** Authentication and authorization of callers, by the users in the newest ring. */

import type { Credentials, Purpose } from "./credentials.ts";
import type { RingKeeper } from "./rings.ts";
import { OPERATOR_PASSWORD_NAME } from "./operator_password.ts";
import { withoutHashes } from "../acl/disclosure.ts";
import { Logins } from "../acl/logins.ts";
import { defaultUserOf, storedDefault } from "../acl/passwords.ts";
import { INDEX_READERS } from "../acl/permissions.ts";
import { type RightsUse, UserRights } from "../acl/rights.ts";
import { Acl } from "../acl/rules.ts";
import { known } from "../platform/assert.ts";
import { KvError, OTHER_PASSWORD } from "../platform/errors.ts";
import { Listeners } from "../platform/listeners.ts";
import { DEFAULT_USER, NO_PASSWORD, parseActingToken, trustedClaims } from "../platform/password.ts";
import { type Access, type Caller, type Cancel, type Claims, MEMBER } from "../platform/ports.ts";
import { userToJson } from "../ring/document.ts";
import { loadingRefusal } from "../ring/loading.ts";
import type { Ring } from "../ring/ring.ts";
import { UnauthenticatedError } from "../rpc/errors.ts";
import type { User } from "../../proto/gen/kv/v1/ring.ts";

/** The callers that each service admits. A service that is not listed is for the servers of the cluster only. */
const AUDIENCES: Readonly<Record<string, "anybody" | "users" | "admins">> = {
  "grpc.health.v1.Health": "anybody",
  "kv.v1.KV": "users",
  "kv.v1.Redis": "users",
  "kv.v1.Routing": "users",
  "kv.v1.Databases": "users",
  "kv.v1.History": "users",
  "kv.v1.Admin": "admins",
};

/** The calls that do the work of Redis commands, with those commands. A user needs the right to run one of them. */
const COMMANDS: Readonly<Record<string, readonly string[]>> = {
  "/kv.v1.Databases/Scan": ["scan", "keys", "randomkey", "dbsize", "flushdb", "flushall"],
  "/kv.v1.Databases/Sizes": ["dbsize", "info", "flushall"],
  "/kv.v1.Databases/Indexes": INDEX_READERS,
  "/kv.v1.Databases/Search": INDEX_READERS,
  "/kv.v1.Databases/Cursor": ["ft.aggregate"],
  "/kv.v1.Databases/KillScripts": ["script|kill", "function|kill"],
  "/kv.v1.Databases/PauseExpiry": ["client|pause"],
  "/kv.v1.Databases/ResumeExpiry": ["client|unpause"],
  "/kv.v1.Databases/LogChange": ["flushdb", "flushall", "swapdb", "function|flush", "script|flush"],
  "/kv.v1.Admin/MarkFlush": ["flushdb", "flushall"],
  "/kv.v1.Admin/SetMaxmemory": ["config|set"],
  "/kv.v1.Admin/SetKeyspaceEvents": ["config|set"],
  "/kv.v1.Admin/ConfirmRing": ["acl|save", "acl|setuser", "config|rewrite"],
  "/kv.v1.Admin/ChangeUser": ["acl|setuser", "acl|load", "acl|deluser"],
};

/** The service through which machines find each other. Its replies contain the machines' secret. */
const PEERS_SERVICE = "kv.v1.Peers";
const STATUS_PATH = "/kv.v1.Routing/Status";
const REQUIRE_TLS_PATH = "/kv.v1.Admin/RequireTls";

/**
 * One user's rights, in one form for each {@link RightsUse}. The object is reused when only the user's passwords
 * change.
 */
class Callers {
  /** The user without its passwords, as JSON. */
  readonly #rights: string;
  readonly #byUse: Partial<Record<RightsUse, UserRights>> = {};

  /**
   * Wraps the rights of `user`, whose password hashes have been removed. `source` is the same user with its passwords,
   * as JSON.
   */
  private constructor(private readonly user: User, private readonly source: string) {
    this.#rights = JSON.stringify(user);
  }

  /**
   * Returns the object that holds the user's rights. It reuses `before`, the one from the previous ring, if the rights
   * are unchanged, so that the user's streams stay open.
   */
  static of(user: User, before: Callers | undefined): Callers {
    const source = userToJson(user);
    if (before?.source === source) return before;
    const callers = new Callers(withoutHashes(user), source);
    return before !== undefined && before.#rights === callers.#rights ? before : callers;
  }

  rightsFor(use: RightsUse): UserRights {
    return this.#byUse[use] ??= new UserRights(this.user, use);
  }
}

/** What one ring says about the users. */
interface Users {
  readonly logins: Logins;
  readonly byName: ReadonlyMap<string, Callers>;
  /** Redis' user `default` in a process with credentials, with the passwords that log in as it, and its rights. */
  readonly serverDefault: { readonly user: User; readonly callers: Callers } | undefined;
  /**
   * The rights of Redis' user `default` when a trusted front end calls on its behalf. It is undefined while no ACL rule
   * restricts that user.
   */
  readonly actingDefault: Callers | undefined;
}

/**
 * The caller name of Redis' user `default` when a trusted front end calls on its behalf. It is empty, like the name of
 * kv's own servers, because a write ID includes its caller's name.
 */
const NAMELESS = "";

/** The identity given to the caller of a service that anybody may call without logging in. It has no rights. */
const ANONYMOUS = new UserRights({ name: "", admin: false, tokenHash: "", rules: [] });

const ADD_USERS = "An admin adds users with kv user add";
const AS_OPERATOR =
  `so this port needs the operator's password: set KV_REDIS_PASSWORD to the content of the server's ` +
  `file kv-server/${OPERATOR_PASSWORD_NAME}. With kv up or kv data, that file is in the data directory itself. ` +
  "A new machine needs a copy of it";

function purposeOf(service: string, audience: string | undefined): Purpose {
  if (service === PEERS_SERVICE) return "peers";
  return audience === "users" && service !== "kv.v1.Routing" ? "keys" : "other";
}

/** Admits the users of the newest ring, without asking a master or the coordinator. */
export class RingAccess implements Access {
  /** The users of the newest ring, or undefined until the first ring arrives. */
  #users: Users | undefined;
  /** The passwords and each user of the newest ring, as JSON. They show whether the next ring changes anything. */
  #adopted: readonly string[] = [];
  #loading: Ring["loading"];
  readonly #changed = new Listeners<[]>();

  /**
   * Starts to follow the users in the rings.
   *
   * @param isCurrent returns false while the server may lack the newest ring, because it is starting or cut off
   * @param credentials the credentials of the process. A process that has only TLS needs none
   */
  constructor(
    rings: RingKeeper,
    private readonly isCurrent = () => true,
    readonly credentials?: Credentials,
  ) {
    rings.onRing((ring) => this.#adopt(ring));
    credentials?.onChange(() => this.#changed.emit());
  }

  onChange(listener: () => void): Cancel {
    return this.#changed.add(listener);
  }

  admit(shown: Claims, path: string): Caller {
    const caller = this.#callerOf(shown, path);
    const refusal = loadingRefusal(this.#loading, shown.loader, path);
    if (refusal !== undefined) throw refusal;
    return caller;
  }

  #callerOf(shown: Claims, path: string): Caller {
    const service = path.split("/")[1]!;
    const audience = AUDIENCES[service];
    const { token, isVouchedFor } = this.credentials?.unwrap(shown.token) ?? { token: shown.token };
    if (shown.isPlain && path === REQUIRE_TLS_PATH) {
      throw new KvError("forbidden", "this needs TLS: set KV_TLS to the directory of the server certificate");
    }
    // In the transition to TLS, a plain caller meets the rules of a server without TLS.
    const hasTls = this.credentials && this.credentials.hasTls && !shown.isPlain;
    const needsCertificate = service === PEERS_SERVICE && hasTls;
    const claims = !needsCertificate && this.credentials?.trusts(token, purposeOf(service, audience), hasTls)
      ? trustedClaims(token)
      : { ...shown, token };
    const commands = COMMANDS[path];
    const isForRedis = service === "kv.v1.Redis" || (audience === "users" && commands !== undefined);
    if (claims.isMember && claims.actsAs === undefined) return MEMBER;
    if (audience === "anybody") return ANONYMOUS;
    if (hasTls && !claims.isMember && claims.user === undefined && !isVouchedFor) this.#checkBarrier();
    const isUntrusted = !claims.isMember && hasTls === false;
    const callers = isUntrusted ? this.#withoutLogin(claims, path, audience) : this.#userOf(claims);
    const sender = claims.isMember || isVouchedFor ? "front-end" : "redis";
    const user = callers?.rightsFor(isForRedis ? sender : "native");
    if (user === undefined) return MEMBER;
    const { permissions } = user;
    const isMeant = audience === "users" || (audience === "admins" && user.isAdmin);
    if (commands === undefined ? isMeant : permissions.mayRunAny(commands)) return user;
    const allowed = audience === undefined
      ? "the servers of the cluster"
      : isMeant
      ? `users who may run ${commands![0]}`
      : "admins";
    throw new KvError("forbidden", `the user ${permissions.name} may not do this: it is for ${allowed}`);
  }

  /**
   * The users of the newest ring. Without a ring it throws `unavailable`, since `forbidden` would make a valid client
   * give up.
   */
  get #known(): Users {
    if (this.#users !== undefined) return this.#users;
    throw new KvError("unavailable", "this server has no ring yet, so it cannot check users; try again");
  }

  /**
   * Refuses a caller who shows only a token, if this port also requires a client certificate or a voucher: a front
   * end's proof that its Redis port has admitted the client. This applies with TLS.
   */
  #checkBarrier(): void {
    if (!this.credentials?.needsVoucher) return;
    throw new UnauthenticatedError(
      `${this.credentials.barrier}, so this port needs a client certificate: set KV_TLS to a directory with one`,
    );
  }

  /**
   * Returns the rights of Redis' user `default` for a caller without TLS whose token is not trusted, as the Redis port
   * does for a client without a login. Throws if this call needs a password.
   */
  #withoutLogin(claims: Claims, path: string, audience: string | undefined): Callers {
    const { admitsAsDefault, needsOperator, barrier } = known(
      this.credentials,
      "only a process with credentials distrusts a caller",
    );
    const name = parseActingToken(claims.token)?.name ?? DEFAULT_USER;
    const mayBeDefault = admitsAsDefault && name === DEFAULT_USER && audience !== undefined;
    if (mayBeDefault) return known(this.#known.serverDefault, "kv server has a default user").callers;
    if (!needsOperator) throw this.#wrongPassword(claims, path, audience);
    throw new UnauthenticatedError(
      `${barrier ?? "the Redis port does not give everybody all rights"}, ${AS_OPERATOR}`,
    );
  }

  /**
   * The error for a missing or wrong password. If a newer ring may have the password, clients get `unavailable`, so
   * that they try another server. An operator's call gets the plain reason.
   */
  #wrongPassword({ token = NO_PASSWORD }: Claims, path: string, audience: string | undefined): KvError {
    const fault = token === NO_PASSWORD ? "the server's password is needed" : OTHER_PASSWORD;
    const what = `${fault}: set KV_REDIS_PASSWORD`;
    const mayBeNew = token !== NO_PASSWORD && audience === "users" && path !== STATUS_PATH &&
      !this.isCurrent();
    if (!mayBeNew) return new UnauthenticatedError(what);
    return new KvError("unavailable", `this server is starting or cut off. As far as it knows, ${what}`);
  }

  /**
   * Returns the user whom the claims identify, or throws. Undefined stands for the default user behind a trusted front
   * end, while no rule restricts it.
   */
  #userOf({ user: certified, token, actsAs }: Claims): Callers | undefined {
    if (actsAs === DEFAULT_USER) return this.#users?.actingDefault;
    if (actsAs !== undefined) return this.#named(actsAs);
    if (certified === undefined && token === undefined) {
      throw new UnauthenticatedError(
        `not authenticated: use a user's certificate (--tls) or a token (KV_TOKEN). ${ADD_USERS}`,
      );
    }
    const found = token === undefined ? this.#named(certified!) : this.#holderOf(token);
    const { name, permissions } = found.rightsFor("native");
    if (permissions.acl.isOn) return found;
    throw new KvError("forbidden", `the user ${name} is off. An admin can change that: kv user set`);
  }

  #named(name: string): Callers {
    const found = this.#known.byName.get(name);
    if (found !== undefined) return found;
    throw this.#unknown(new KvError("forbidden", `there is no user ${name}. ${ADD_USERS}`));
  }

  #holderOf(token: string): Callers {
    const { logins, serverDefault } = this.#known;
    const user = logins.holderOf(token);
    if (user === undefined) {
      throw this.#unknown(new UnauthenticatedError(`no user has this token. ${ADD_USERS}`));
    }
    return user === serverDefault?.user ? serverDefault.callers : this.#named(user.name);
  }

  /**
   * The error for an unknown user: `refusal`, or `unavailable` if a newer ring may have the user. The client then tries
   * another server.
   */
  #unknown(refusal: KvError): KvError {
    if (this.isCurrent()) return refusal;
    const what = "this server does not know the user, but it is starting or cut off from its cluster";
    return new KvError("unavailable", `${what}; try another one`);
  }

  #adopt(ring: Ring): void {
    const { users = [], passwords } = ring;
    const texts = [JSON.stringify(passwords ?? null), ...users.map(userToJson)];
    const hasChanged = texts.length !== this.#adopted.length ||
      texts.some((text, i) => text !== this.#adopted[i]);
    this.#adopted = texts;
    if (hasChanged) this.#users = this.#usersOf(ring, this.#users);
    const hasOtherLoader = ring.loading?.loader !== this.#loading?.loader;
    this.#loading = ring.loading;
    this.credentials?.rings.offer(ring);
    if (hasChanged || hasOtherLoader) this.#changed.emit();
  }

  #usersOf(ring: Ring, before: Users | undefined): Users {
    const { users = [] } = ring;
    const stored = storedDefault(ring);
    const user = this.credentials && defaultUserOf(ring, this.credentials.configured);
    return {
      logins: new Logins(users, user),
      byName: new Map(users.map((each) => [each.name, Callers.of(each, before?.byName.get(each.name))])),
      serverDefault: user && { user, callers: Callers.of(user, before?.serverDefault?.callers) },
      actingDefault: stored === undefined || stored.admin
        ? undefined
        : Callers.of(withoutLogin({ ...stored, name: NAMELESS }), before?.actingDefault),
    };
  }
}

/**
 * Returns the user without passwords and without `nopass`. The rules of `default` say `nopass` until a second password
 * joins that of the server, and that must not count as a change of its rights.
 */
function withoutLogin(user: User): User {
  return new Acl(user).apply(["resetpass"]).toUser();
}
