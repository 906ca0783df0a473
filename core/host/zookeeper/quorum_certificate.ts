/** The certificate by which the servers of a ZooKeeper ensemble know each other at their quorum and election ports. */

import { newKeyPair, selfIssuer, signCertificate } from "../ca/sign.ts";
import type { QuorumCertificate } from "../../membership/zookeeper.ts";

const NAME = "kv-quorum";
/** The certificate is never renewed, and must be valid whatever the machines' clocks say. */
const VALIDITY = { notBeforeMs: 0, notAfterMs: Date.UTC(2200, 0) };

export function newQuorumCertificate(): QuorumCertificate {
  const keys = newKeyPair();
  const request = { commonName: NAME, names: [NAME], publicKey: keys.publicKey };
  return {
    certificate: signCertificate({ ...request, ...VALIDITY }, selfIssuer(NAME, keys)),
    key: keys.privateKey.export({ type: "pkcs8", format: "pem" }).toString(),
  };
}
