/** What the directives of a redis.conf mean for `kv server`. */

import { COMMAND_LINE, type Directive } from "./conf_syntax.ts";
import { MISSING, NEEDLESS, OFF, REFUSED } from "./other_directives.ts";
import { LOG_LENGTH, LOG_LENGTH_MAX } from "../../core/frontend/acl/settings.ts";
import { type ParameterName, PARAMETERS } from "../../core/frontend/diagnosis/settings.ts";
import { LIMITS } from "../../core/frontend/limits.ts";
import { DATABASES } from "../../core/keyspace/rows.ts";
import { joinAddress, splitAddress } from "../../core/platform/address.ts";
import { ConfigError } from "../../core/platform/config.ts";
import { messageOf } from "../../core/platform/errors.ts";
import { closest } from "../../core/platform/text.ts";
import { isEventClasses } from "../../core/ring/keyspace_events.ts";
import { NO_MAXMEMORY, parseMemory, POLICIES } from "../../core/ring/maxmemory.ts";
import { sourceAddress } from "../../core/frontend/commands/replication.ts";

/** `read` throws what the directive takes. */
interface Kind<T> {
  readonly default: T;
  read(values: readonly string[]): T;
}

function single<T>(initial: T, form: string, read: (word: string) => T | undefined): Kind<T> {
  return {
    default: initial,
    read: (values) => (values.length === 1 ? read(values[0]!) : undefined) ?? wrong(form),
  };
}

function wrong(form: string): never {
  throw new Error(`takes ${form}`);
}

const text = (initial = "") =>
  single(initial, "one value; quote it if it has spaces, and put no comment behind it", (word) => word);
const integer = (initial: number, min: number, max = 2 ** 31 - 1) =>
  single(
    initial,
    `an integer from ${min} to ${max}`,
    (word) => /^\d+$/.test(word) && +word >= min && +word <= max ? +word : undefined,
  );
const port = (initial: number) => integer(initial, 0, 65_535);
const choice = <const C extends string>(initial: C, ...others: C[]) =>
  single(
    initial,
    [initial, ...others].join(" or "),
    (word) => [initial, ...others].find((each) => each === word.toLowerCase()),
  );

/** One value with spaces counts as several. */
function list(initial: string[], form: string, isValid: (word: string) => boolean): Kind<string[]> {
  const read = (values: readonly string[]) => {
    const words = values.flatMap((value) => value.match(/\S+/g) ?? []);
    return values.length > 0 && words.every(isValid) ? words : wrong(form);
  };
  return { default: initial, read };
}

/** A host and a port, or nothing. */
const SOURCE: Kind<string[]> = {
  default: [],
  read(values) {
    const words = values.join(" ").trim().split(/\s+/);
    if (values.length > 0 && OFF.test(words.join(" "))) return [];
    return words.length === 2 && sourceAddress(words[0]!, words[1]!)
      ? words
      : wrong("a host and a port, or no one");
  },
};

/** Those of the slow log and the latency monitor. CONFIG SET takes the same values. */
const DIAGNOSIS = Object.fromEntries(
  Object.entries(PARAMETERS).map(([name, parameter]) => {
    const read = (values: readonly string[]) => parameter.read(values.join(" ")) ?? wrong(parameter.form);
    return [name, { default: parameter.default, read }];
  }),
) as Record<ParameterName, Kind<string>>;

/** The host that a word of `bind` names. A leading `-` makes it optional. */
export function boundHost(word: string): string {
  return word.replace(/^-/, "").replace(/^::\*$/, "::").replace(/^\*$/, "0.0.0.0");
}

function isHost(host: string): boolean {
  try {
    return splitAddress(joinAddress({ host, port: 0 })).host === host.toLowerCase() || !host.includes(":");
  } catch {
    return false;
  }
}

/** The directives that kv acts on, with Redis' defaults. */
const KINDS = {
  "port": port(6379),
  "bind": list(["*", "-::*"], "host names or IP addresses, without ports", (word) => isHost(boundHost(word))),
  "unixsocket": text(),
  "unixsocketperm": single("0", "an octal mode, such as 770", (word) => /^0?[0-7]{1,3}$/.exec(word)?.[0]),
  "protected-mode": choice("yes", "no"),
  "requirepass": text(),
  "aclfile": text(),
  "acl-pubsub-default": choice("resetchannels", "allchannels"),
  "acllog-max-len": integer(LOG_LENGTH, 0, LOG_LENGTH_MAX),
  "timeout": integer(0, 0),
  "tcp-keepalive": integer(300, 0, 32_767),
  "tracking-table-max-keys": integer(LIMITS.trackedKeys, 0),
  "maxclients": integer(LIMITS.connections, 1),
  "maxmemory": single(NO_MAXMEMORY.bytes, "a size, such as 512mb", parseMemory),
  "maxmemory-policy": choice(
    NO_MAXMEMORY.policy,
    ...POLICIES.keys().filter((name) => name !== NO_MAXMEMORY.policy),
  ),
  "tls-port": port(0),
  "tls-cert-file": text(),
  "tls-key-file": text(),
  "tls-ca-cert-file": text(),
  "tls-auth-clients": choice("yes", "no", "optional"),
  "tls-protocols": list([], "TLSv1.2, TLSv1.3, or both", (word) => /^TLSv1(\.[123])?$/i.test(word)),
  "dir": single(".", "one directory", (word) => word || undefined),
  "dbfilename": text("dump.rdb"),
  "appendonly": choice("no", "yes"),
  "appendfilename": text("appendonly.aof"),
  "appenddirname": text("appendonlydir"),
  "aof-load-truncated": choice("yes", "no"),
  "replicaof": SOURCE,
  "masterauth": text(),
  "masteruser": text(),
  "tls-replication": choice("no", "yes"),
  "tls-client-cert-file": text(),
  "tls-client-key-file": text(),
  "databases": integer(DATABASES, 1),
  "daemonize": choice("no", "yes"),
  "pidfile": text(),
  ...DIAGNOSIS,
  "logfile": text(),
  "loglevel": choice("notice", "debug", "verbose", "warning", "nothing"),
  "notify-keyspace-events": single<string | undefined>(
    undefined,
    "letters of Ag$lshzxeKEtmdn",
    (word) => isEventClasses(word) ? word : undefined,
  ),
  "min-replicas-to-write": integer(0, 0, 99),
  "replica-announce-ip": single(
    "",
    "a host name or an IP address",
    (word) => isHost(word) ? word : undefined,
  ),
  "replica-announce-port": port(0),
} as const;

export type Name = keyof typeof KINDS;
export type Conf = { readonly [N in Name]: typeof KINDS[N]["default"] };

export interface ReadConf {
  readonly conf: Conf;
  /** Of the directives that were given. */
  readonly places: ReadonlyMap<Name, string>;
  /** The `user` lines. */
  readonly users: readonly Directive[];
  /** A line for the directives that are needless, and one for those that kv lacks. */
  readonly remarks: readonly string[];
}

/**
 * @param flags kv's own, for suggestions
 * @throws ConfigError with the place of every directive that is wrong or refused
 */
export function confOf(directives: readonly Directive[], flags: readonly string[] = []): ReadConf {
  const values: Record<string, unknown> = Object.fromEntries(
    Object.entries(KINDS).map(([name, kind]) => [name, kind.default]),
  );
  const [places, problems, others] = [new Map<Name, string>(), [] as string[], [] as Directive[]];
  for (const directive of directives) {
    const name = directive.name.replace("slave", "replica").replace(/^primary/, "master") as Name;
    if (!Object.hasOwn(KINDS, name)) {
      if (directive.name !== "user") others.push(directive);
      continue;
    }
    places.set(name, directive.place);
    try {
      values[name] = KINDS[name].read(directive.values);
    } catch (error) {
      problems.push(`${directive.place}: ${directive.name} ${messageOf(error)}`);
    }
  }
  const conf = values as Conf;
  const [needless, missing] = [
    new Set<string>(places.has("appendonly") ? ["appendonly"] : []),
    new Set<string>(),
  ];
  for (const directive of others) {
    const { name, values, place } = directive, isOff = values.length > 0 && OFF.test(values.join(" "));
    if (REFUSED.has(name) && !isOff) {
      problems.push(`${place}: kv cannot honour ${name}: ${REFUSED.get(name)}`);
    } else if (MISSING.test(name) && !isOff) missing.add(name);
    else if (REFUSED.has(name) || MISSING.test(name) || NEEDLESS.test(name)) needless.add(name);
    else problems.push(unknown(directive, flags));
  }
  if (problems.length > 0) throw new ConfigError(problems);
  if (conf.databases !== DATABASES) missing.add(`databases (kv has ${DATABASES})`);
  if (conf.daemonize === "yes" && places.get("daemonize") !== COMMAND_LINE) needless.add("daemonize");
  const remarks = [
    ...needless.size === 0
      ? []
      : [`needless in kv, which logs and syncs every write: ${[...needless].join(", ")}`],
    ...missing.size === 0 ? [] : [`warning: kv ignores ${[...missing].join(", ")}`],
  ];
  return { conf, places, remarks, users: directives.filter(({ name }) => name === "user") };
}

/** A word that stands alone in a file may be a password. */
function unknown({ name, values, place }: Directive, flags: readonly string[]): string {
  if (name === "include") return `${place}: include takes one file or pattern`;
  if (flags.includes(name)) return `${place}: ${name} is no directive: give --${name} on the command line`;
  const nearest = closest(name, [...Object.keys(KINDS), "user", ...REFUSED.keys(), ...flags]);
  const isShown = /^[a-z_-]{1,50}$/.test(name) && (values.length > 0 || place === COMMAND_LINE);
  return `${place}: there is no ${isShown ? `directive ${name}` : "such directive"}${
    nearest === undefined ? "" : `; did you mean ${nearest}?`
  }`;
}
