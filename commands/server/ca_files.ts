/** The certificate authorities that `tls-ca-cert-file` and `tls-ca-cert-dir` name. */

import { existsSync } from "@std/fs";
import { readdirSync } from "node:fs";
import { rootCertificates } from "node:tls";
import { readCertificates } from "../../core/platform/certificates/pem.ts";
import type { Certificate } from "../../core/platform/certificates/x509.ts";

/** OpenSSL, and so Redis, finds a certificate in a directory only under the name that `openssl rehash` gives it. */
const HASHED_NAME = /^[0-9a-f]{8}\.\d+$/;

/** Java takes no longer message in a handshake, and OpenSSL none above 100 KiB. */
const HANDSHAKE_BYTES_MAX = 32 << 10;

/**
 * As in OpenSSL, a directory that is missing has no certificates, and neither has a link that leads nowhere.
 *
 * @throws KvError `invalid`
 */
export function readCaDirectory(directory: string): Certificate[] {
  const names = existsSync(directory) ? readdirSync(directory).filter((name) => HASHED_NAME.test(name)) : [];
  const paths = names.toSorted().map((name) => `${directory}/${name}`);
  return paths.filter((path) => existsSync(path)).flatMap(readCertificates);
}

/**
 * Deno sends every CA that a port trusts along with the port's own certificate, and no client takes a whole bundle of
 * public roots that way. So those are left out of a long list, but for the root of the port's own chain.
 */
export function fittingHandshake(given: readonly Certificate[], own: readonly Certificate[]): Certificate[] {
  const all = new Map(given.map((each) => [each.der.toString("base64"), each]));
  const bytes = all.values().reduce((sum, { der }) => sum + der.length, 0);
  if (bytes <= HANDSHAKE_BYTES_MAX) return [...all.values()];
  const publicRoots = new Set(rootCertificates.map((pem) => pem.replace(/-----[^-]+-----|\s/g, "")));
  const isOwnRoot = ({ subject }: Certificate) => own.some(({ issuer }) => issuer.equals(subject));
  const kept = [...all].filter(([base64, each]) => !publicRoots.has(base64) || isOwnRoot(each));
  // Without any, the library would trust all public roots.
  return kept.length > 0 ? kept.map(([, each]) => each) : given.slice(0, 1);
}
