/** Turns the options `user` and `password` into what a client presents. It refuses a login that servers would ignore. */

import { binaryFromText } from "../platform/bytes.ts";
import { KvError } from "../platform/errors.ts";
import { DEFAULT_USER, loginToken } from "../platform/password.ts";

/** The options with which an application logs in. */
export interface Login {
  readonly user?: string | undefined;
  readonly password?: string | undefined;
  readonly token?: string | undefined;
}

/**
 * Returns the password or the token to present. Either overrides the environment.
 *
 * @param tls undefined without TLS. `isServer` tells whether the client has the certificate of kv's servers
 * @throws KvError `invalid`, whose message never contains a secret
 */
export function credentialsOf(
  { user, password, token }: Login,
  tls: { readonly isServer: boolean } | undefined,
): Omit<Login, "user"> {
  if (user !== undefined && tls === undefined) {
    throw invalid(
      "the option user needs TLS, since without it this port has no users: set the option tls or KV_TLS, " +
        "or give only the server's password",
    );
  }
  if (password === undefined) {
    if (user !== undefined) throw invalid("the option user needs the option password");
    return { token };
  }
  if (token !== undefined) {
    throw invalid("the options password and token cannot be combined: give one of them");
  }
  if (tls === undefined) return { password };
  if (tls.isServer) {
    throw invalid(
      "a server's certificate has all rights, whoever logs in: give tls a directory with only ca.crt, " +
        "or leave user and password out",
    );
  }
  return { token: loginToken(binaryFromText(user ?? DEFAULT_USER), binaryFromText(password)) };
}

function invalid(message: string): KvError {
  return new KvError("invalid", message);
}
