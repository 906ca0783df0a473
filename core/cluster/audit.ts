/** Logs the calls at the gRPC port that change users, settings or members. */

import type { RingKeeper } from "./rings.ts";
import { logChange, shownRule } from "../platform/audit.ts";
import { binaryFromText, readBinary } from "../platform/bytes.ts";
import { KvError } from "../platform/errors.ts";
import type { Log, Method, Services, UnaryHandler } from "../platform/ports.ts";
import { membersOf, type NodeRef, type Ring } from "../ring/ring.ts";
import { admin, databases } from "../rpc/messages.ts";
import type { ChangeUserRequest } from "../../proto/gen/kv/v1/admin.ts";
import { KeyAccess } from "../../proto/gen/kv/v1/ring.ts";

const ADMIN_PREFIX = "/kv.v1.Admin/";

/**
 * A function that describes a request for the audit log, as a list of words in binary strings. It returns undefined if
 * the request changes nothing.
 */
type Describe<Q> = (request: Q) => string[] | undefined;

function row<Q, A>({ path }: Method<Q, A>, describe: Describe<Q>): [string, Describe<never>] {
  return [path, describe];
}

/**
 * How each method is described in the audit log, by path. Any other method of the service `Admin` is logged with its
 * whole request.
 */
const DESCRIPTIONS: ReadonlyMap<string, Describe<never>> = new Map([
  row(admin.copies, () => undefined),
  row(admin.settings, () => undefined),
  row(admin.confirmRing, () => undefined),
  row(admin.markFlush, () => undefined),
  row(
    databases.logChange,
    (
      { change, isUncertain },
    ) => ["call", binaryFromText(change), ...isUncertain ? ["(outcome unknown)"] : []],
  ),
  row(admin.changeUser, userChangeOf),
  row(
    admin.recover,
    ({ isConfirmed, missing }) => isConfirmed ? ["Recover", "without", ...missing] : undefined,
  ),
  // The writer's ID is left out, because it works as a secret.
  row(
    admin.setFollowing,
    ({ following }) => ["SetFollowing", binaryFromText(following?.source ?? "nothing")],
  ),
]);

function userChangeOf({ name, change, passwords }: ChangeUserRequest): string[] | undefined {
  if (change?.$case === "add") return ["ChangeUser", "add", name];
  if (change?.$case === "remove") return ["ChangeUser", "remove", name];
  if (change?.$case === "admin") return ["ChangeUser", "allow", name, change.admin ? "admin" : "none"];
  if (change?.$case === "allow") {
    const { access, prefix } = change.allow;
    return ["ChangeUser", "allow", name, `${KeyAccess[access]}`.toLowerCase(), readBinary(prefix)];
  }
  const edits = (change?.edits.edits ?? []).flatMap(({ name, remove, rules }) =>
    remove ? ["remove", name] : ["set", name, ...rules.map(shownRule)]
  );
  const configured = passwords?.configured?.isChanged ? ["requirepass"] : [];
  return edits.length + configured.length === 0 ? undefined : ["ChangeUser", ...edits, ...configured];
}

function describerOf<Q, A>({ path }: Method<Q, A>, rings: RingKeeper): Describe<Q> | undefined {
  const listed = DESCRIPTIONS.get(path) as Describe<Q> | undefined;
  if (listed !== undefined || !path.startsWith(ADMIN_PREFIX)) return listed;
  return (request) => {
    const fields = Object.entries(request as object).filter(([, value]) => value !== undefined);
    const shown = fields.map(([name, value]) => `${name}=${shownValue(value, rings.ring)}`);
    return [path.slice(ADMIN_PREFIX.length), ...shown.map(binaryFromText)];
  };
}

/** Formats a field of a request for the log. A node is shown as its address, by which operators know it. */
function shownValue(value: unknown, ring: Ring | undefined): string {
  const members = ring === undefined ? [] : membersOf(ring);
  const member = members.find(({ ref }) => ref.id === (value as Partial<NodeRef>).id);
  return member?.address ?? JSON.stringify(value).replaceAll('"', "");
}

/** Wraps the services, so that they log who has made each change. */
export function audited(services: Services, rings: RingKeeper, log: Log): Services {
  return {
    stream: (method, handler) => services.stream(method, handler),
    unary(method, handler) {
      const describe = describerOf(method, rings);
      services.unary(method, describe === undefined ? handler : logging(handler, describe, log));
    },
  };
}

function logging<Q, A>(handler: UnaryHandler<Q, A>, describe: Describe<Q>, log: Log): UnaryHandler<Q, A> {
  return (request, caller, call) => {
    const change = describe(request);
    const actor = change && call.actor?.(caller);
    const reply = handler(request, caller, call);
    if (change === undefined || actor === undefined) return reply;
    Promise.resolve(reply).then(() => logChange(log, actor, change), (error) => {
      if (error instanceof KvError && error.code === "outcome-unknown") logChange(log, actor, change, false);
    });
    return reply;
  };
}
