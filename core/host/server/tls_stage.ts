/** The file in which a server remembers that its cluster has ended a transition to TLS. It is read before any call. */

import type { Plan } from "./plan.ts";
import { transitionOf } from "../transition.ts";
import { bytesFromText } from "../../platform/bytes.ts";
import { systemDisk } from "../../platform/disk.ts";
import { KvError, messageOf } from "../../platform/errors.ts";
import { readWhole, replaceFileNow } from "../../platform/replace_file.ts";
import { isTlsStage } from "../../tls/transition.ts";
import { tlsStageOf } from "../../ring/tls.ts";

const FILE_NAME = "tls-required";

/**
 * Applies the stage in the file, and keeps the file up to date. The caller holds the directory's lock.
 *
 * @throws KvError `refused` if the server has no TLS, so that it would send the machines' new secret in clear
 */
export function keepTlsStage({ config, credentials, directory, io }: Plan): void {
  const path = `${directory}/${FILE_NAME}`;
  const content = readWhole(systemDisk, path);
  let saved = content && new TextDecoder().decode(content).trim();
  if (config.tls === "off") {
    if (saved === undefined) return;
    const way = `To turn TLS off again, stop all machines, and delete ${path} on each`;
    throw new KvError("refused", `this cluster requires TLS: start the server with --tls. ${way}`);
  }
  const transition = transitionOf(config);
  transition?.onChange(() => {
    if (transition.mayHavePlainClients) return;
    io.err("warning: tlsTransition has no effect, because this cluster accepts only TLS. Remove the setting");
  });
  if (saved !== undefined) {
    transition?.advanceTo(isTlsStage(saved) && saved !== "transition" ? saved : "ending");
  }
  credentials.rings.onRing((ring) => {
    const stage = tlsStageOf(ring);
    // A cluster that has always had TLS gets no file.
    const isDue = stage === "ending" || stage === "clients" || (stage === "only" && saved !== undefined);
    if (!isDue || stage === saved || saved === "only") return;
    try {
      replaceFileNow(systemDisk, directory, FILE_NAME, bytesFromText(`${stage}\n`));
      saved = stage;
    } catch (error) {
      // A server must run with a full disk too. It tries again at the next ring.
      io.err(`warning: ${path} was not saved: ${messageOf(error)}`);
    }
  });
}
