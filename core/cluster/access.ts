/** Authentication and authorization of callers, by the users in the newest ring. */

import type { RingKeeper } from "./rings.ts";
import { UserRights } from "../acl/rights.ts";
import { hashOfToken } from "../platform/certificates.ts";
import { KvError } from "../platform/errors.ts";
import { Listeners } from "../platform/listeners.ts";
import { DEFAULT_USER, parseLoginToken } from "../platform/password.ts";
import { type Access, type Caller, type Cancel, MEMBER, type Peer } from "../platform/ports.ts";
import type { Ring } from "../ring/ring.ts";
import { UnauthenticatedError } from "../rpc/errors.ts";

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

/** The calls that do the work of Redis commands. A user needs the right to one of those. */
const COMMANDS: Readonly<Record<string, readonly string[]>> = {
  "/kv.v1.Databases/Scan": ["scan", "keys", "randomkey", "dbsize", "flushdb", "flushall"],
  "/kv.v1.Databases/Sizes": ["dbsize", "info", "flushall"],
  "/kv.v1.Databases/KillScripts": ["script|kill", "function|kill"],
  "/kv.v1.Admin/MarkFlush": ["flushdb", "flushall"],
  "/kv.v1.Admin/SetMaxmemory": ["config|set"],
  "/kv.v1.Admin/SetKeyspaceEvents": ["config|set"],
  "/kv.v1.Admin/ChangeUser": ["acl|setuser", "acl|load", "acl|deluser"],
};

/** A user as a caller, of kv's own services and of those for Redis commands. */
interface Callers {
  readonly native: UserRights;
  readonly redis: UserRights;
}

/** Whoever shows the password of `kv server`. It has a name, since front ends admit no client as a server. */
const KNOWS_PASSWORD: Caller = { ...MEMBER, name: DEFAULT_USER };
/** The default user behind a trusted front end. A write's ID includes its caller's name, which is that of `MEMBER`. */
const NAMELESS = "";

/** The caller of a public service. It has no rights. */
const ANONYMOUS = new UserRights({ name: "", admin: false, tokenHash: "", rules: [] });

const ADD_USERS = "An admin adds users with kv user add";

/** Admits the users of the newest ring, without asking a master or the coordinator. */
export class RingAccess implements Access {
  /** By name. Undefined until the first ring arrives. */
  #users: ReadonlyMap<string, Callers> | undefined;
  readonly #changed = new Listeners<[]>();

  /** @param isCurrent false while the server may lack the newest ring, because it is starting or cut off */
  constructor(rings: RingKeeper, private readonly isCurrent = () => true) {
    rings.onRing((ring) => this.#adopt(ring));
  }

  onChange(listener: () => void): Cancel {
    return this.#changed.add(listener);
  }

  admit(peer: Peer, path: string): Caller {
    const service = path.split("/")[1]!;
    const audience = AUDIENCES[service];
    const commands = COMMANDS[path];
    const isForRedis = service === "kv.v1.Redis" || audience === "users" && commands !== undefined;
    if (peer.isUnnamed && isForRedis) this.#checkDefaultIsOpen();
    if (peer.isMember && peer.actsAs === undefined) return MEMBER;
    if (audience === "anybody") return ANONYMOUS;
    const user = this.#userOf(peer)?.[isForRedis ? "redis" : "native"];
    if (user === undefined) return peer.isMember ? MEMBER : KNOWS_PASSWORD;
    const { permissions } = user;
    const isMeant = audience === "users" || audience === "admins" && user.isAdmin;
    if (commands === undefined ? isMeant : permissions.mayRunAny(commands)) return user;
    const allowed = audience === undefined
      ? "the servers of the cluster"
      : isMeant
      ? `users who may run ${commands![0]}`
      : "admins";
    throw new KvError("forbidden", `the user ${permissions.name} may not do this: it is for ${allowed}`);
  }

  /** Clients give up at `forbidden`, so a server that is still starting must not send that to a valid user. */
  get #known(): ReadonlyMap<string, Callers> {
    if (this.#users !== undefined) return this.#users;
    throw new KvError("unavailable", "this server has no ring yet, so it cannot check users; try again");
  }

  /** Without TLS, a front end of 0.3 gives its clients all rights. */
  #checkDefaultIsOpen(): void {
    const user = this.#users?.get(NAMELESS)?.native;
    if (user === undefined || user.isAdmin && user.permissions.acl.accepts("")) return;
    throw new KvError(
      "forbidden",
      "the default user has ACL rules, which this version of kv ignores: upgrade it",
    );
  }

  /** Undefined: the default user, while it has no rules. */
  #userOf({ user: certified, token, actsAs, knowsPassword }: Peer): Callers | undefined {
    if (actsAs === DEFAULT_USER) return this.#users?.get(NAMELESS);
    if (actsAs !== undefined) return this.#named(actsAs);
    if (knowsPassword && !this.#known.has(NAMELESS)) return undefined;
    if (certified === undefined && token === undefined) {
      throw new UnauthenticatedError(
        `not authenticated: use a user's certificate (--tls) or a token (KV_TOKEN). ${ADD_USERS}`,
      );
    }
    const found = token === undefined ? this.#named(certified!) : this.#holderOf(token, knowsPassword);
    if (found === undefined) {
      throw this.#unknown(new UnauthenticatedError(`no user has this token. ${ADD_USERS}`));
    }
    if (found.native.permissions.acl.isOn) return found;
    throw new KvError(
      "forbidden",
      `the user ${found.native.name} is off. An admin can change that: kv user set`,
    );
  }

  #named(name: string): Callers {
    const found = this.#known.get(name);
    if (found !== undefined && name !== NAMELESS) return found;
    throw this.#unknown(new KvError("forbidden", `there is no user ${name}. ${ADD_USERS}`));
  }

  /** The user may be in a newer ring. The client then has to try another server, and must not give up. */
  #unknown(refusal: KvError): KvError {
    if (this.isCurrent()) return refusal;
    const what = "this server does not know the user, but it is starting or cut off from its cluster";
    return new KvError("unavailable", `${what}; try another one`);
  }

  #holderOf(token: string, knowsPassword = false): Callers | undefined {
    const hash = hashOfToken(token);
    const holder = this.#known.values().find(({ native }) => native.user.tokenHash === hash);
    const login = knowsPassword ? { name: DEFAULT_USER, password: token } : parseLoginToken(token);
    if (holder !== undefined || login === undefined || login.name === NAMELESS) return holder;
    const found = this.#known.get(login.name);
    const acl = found?.native.permissions.acl;
    // A default user without passwords has that of the server.
    if (login.name === DEFAULT_USER && acl?.takesAnyPassword && !knowsPassword) return undefined;
    return acl?.accepts(login.password) ? found : undefined;
  }

  #adopt({ users: stored = [] }: Ring): void {
    const before = this.#users ?? new Map<string, Callers>();
    const own = stored.find(({ name, acl }) => name === DEFAULT_USER && acl !== undefined);
    const users = own === undefined ? stored : [...stored, { ...own, name: NAMELESS }];
    const after = this.#users = new Map(users.map((user) => {
      const known = before.get(user.name);
      const isSame = known !== undefined && JSON.stringify(known.native.user) === JSON.stringify(user);
      return [
        user.name,
        isSame ? known : { native: new UserRights(user), redis: new UserRights(user, true) },
      ];
    }));
    const isSame = before.size === users.length &&
      users.every(({ name }) => before.get(name) === after.get(name));
    if (!isSame) this.#changed.emit();
  }
}
