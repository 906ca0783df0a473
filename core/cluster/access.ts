/** Authentication and authorization of callers, by the users in the newest ring. */

import type { RingKeeper } from "./rings.ts";
import { hashOfToken } from "../platform/certificates.ts";
import { KvError } from "../platform/errors.ts";
import { Listeners } from "../platform/listeners.ts";
import { type Access, type Caller, type Cancel, MEMBER, type Peer } from "../platform/ports.ts";
import type { Ring } from "../ring/ring.ts";
import { UserRights } from "../ring/users.ts";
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

/** The caller of a public service. It has no rights. */
const ANONYMOUS = new UserRights({ name: "", admin: false, tokenHash: "", rules: [] });

const ADD_USERS = "An admin adds users with kv user add";

/** Admits the users of the newest ring, without asking a master or the coordinator. */
export class RingAccess implements Access {
  /** By name. Undefined until the first ring arrives. */
  #users: ReadonlyMap<string, UserRights> | undefined;
  readonly #changed = new Listeners<[]>();

  constructor(rings: RingKeeper) {
    rings.onRing((ring) => this.#adopt(ring));
  }

  onChange(listener: () => void): Cancel {
    return this.#changed.add(listener);
  }

  admit(peer: Peer, path: string): Caller {
    if (peer.isMember) return MEMBER;
    const audience = AUDIENCES[path.split("/")[1]!];
    if (audience === "anybody") return ANONYMOUS;
    const user = this.#userOf(peer);
    if (audience === "users" || audience === "admins" && user.isAdmin) return user;
    const allowed = audience === "admins" ? "admins" : "the servers of the cluster";
    throw new KvError("forbidden", `the user ${user.user.name} may not do this: it is for ${allowed}`);
  }

  #userOf({ user: name, token }: Peer): UserRights {
    if (name === undefined && token === undefined) {
      throw new UnauthenticatedError(
        `not authenticated: use a user's certificate (--tls) or a token (KV_TOKEN). ${ADD_USERS}`,
      );
    }
    // Clients give up at `forbidden`, so a server that is still starting must not send that to a valid user.
    if (this.#users === undefined) {
      throw new KvError("unavailable", "this server has no ring yet, so it cannot check users; try again");
    }
    if (token === undefined) {
      const user = this.#users.get(name ?? "");
      if (user === undefined) throw new KvError("forbidden", `there is no user ${name}. ${ADD_USERS}`);
      return user;
    }
    const hash = hashOfToken(token);
    const found = this.#users.values().find(({ user }) => user.tokenHash === hash);
    if (found === undefined) throw new UnauthenticatedError(`no user has this token. ${ADD_USERS}`);
    return found;
  }

  #adopt({ users = [] }: Ring): void {
    const before = this.#users ?? new Map<string, UserRights>();
    const after = this.#users = new Map(users.map((user) => {
      const known = before.get(user.name);
      const isSame = known !== undefined && JSON.stringify(known.user) === JSON.stringify(user);
      return [user.name, isSame ? known : new UserRights(user)];
    }));
    const isSame = before.size === users.length &&
      users.every(({ name }) => before.get(name) === after.get(name));
    if (!isSame) this.#changed.emit();
  }
}
