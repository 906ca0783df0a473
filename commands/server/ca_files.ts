/** The certificate authorities that `tls-ca-cert-file` and `tls-ca-cert-dir` name. */

import { existsSync } from "@std/fs";
import { readdirSync } from "node:fs";
import { readCertificates } from "../../core/platform/certificates/pem.ts";
import type { Certificate } from "../../core/platform/certificates/x509.ts";

/** OpenSSL, and so Redis, finds a certificate in a directory only under the name that `openssl rehash` gives it. */
const HASHED_NAME = /^[0-9a-f]{8}\.\d+$/;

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
