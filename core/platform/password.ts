/** The tokens by which callers log in to kv's own protocols. Those that are hashes are in password_hash.ts. */

import type { Claims } from "./ports.ts";
import { environment } from "./system.ts";

/** Redis' name for the user of a client that names none. */
export const DEFAULT_USER = "default";
/** The token of a client that has neither TLS nor a password. A server of 0.9 needs it to apply the ACL rules. */
export const NO_PASSWORD = "-";

/** The separator with which a trusted caller joins several tokens into one. Any valid one admits it. */
export const TOKEN_SEPARATOR = "+";
export const TOKEN_WORDS_MAX = 5;

export function passwordOfEnvironment(): string | undefined {
  return environment("KV_REDIS_PASSWORD");
}

/**
 * Returns the token that logs a user in: `NAME:PASSWORD`, percent-encoded as in a URL. Both arguments are binary
 * strings.
 */
export function loginToken(name: string, password: string): string {
  return `${encoded(name)}:${encoded(password)}`;
}

export function parseLoginToken(token: string): { name: string; password: string } | undefined {
  const at = token.indexOf(":");
  return at < 0 ? undefined : { name: decoded(token.slice(0, at)), password: decoded(token.slice(at + 1)) };
}

/**
 * Returns the token with which a caller, whose `own` token has all rights, confines itself to those of the user `name`.
 */
export function actingToken(name: string, own = ""): string {
  return `@${encoded(name)}@${own}`;
}

export function parseActingToken(token = ""): { name: string; own: string } | undefined {
  const [, name, own = ""] = /^@([^@]+)@(.*)$/.exec(token) ?? [];
  return name === undefined ? undefined : { name: decoded(name), own };
}

/** Returns the claims of a caller that has all rights, unless its token confines it to those of a user. */
export function trustedClaims(token: string | undefined): Claims {
  const actsAs = parseActingToken(token)?.name;
  return { isMember: true, user: undefined, token, actsAs };
}

/**
 * Returns the token of the client that fills a new cluster: its loader ID, followed by `own`, the token that
 * authenticates it.
 */
export function loaderToken(loader: string, own = ""): string {
  return `!${loader}!${own}`;
}

/** Splits a loader's token into the loader's ID and its own token. For any other token, `loader` is undefined. */
export function parseLoaderToken(token: string | undefined): { loader?: string; own: string | undefined } {
  const [, loader, own] = /^!([\w-]+)!(.*)$/.exec(token ?? "") ?? [];
  return loader === undefined ? { own: token } : { loader, own: own || undefined };
}

function encoded(binary: string): string {
  return binary.replace(/[^\w.-]/g, (byte) => `%${byte.charCodeAt(0).toString(16).padStart(2, "0")}`);
}

function decoded(text: string): string {
  return text.replace(/%([0-9a-f]{2})/gi, (_, hex) => String.fromCharCode(parseInt(hex, 16)));
}
