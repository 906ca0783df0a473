/**
 * Finds out whether a server's certificate was refused for its dates. Deno gives such a certificate the error of an unknown
 * issuer, and does not show it.
 */

import tls from "node:tls";
import { splitAddress } from "../platform/address.ts";
import { UnreachableError } from "../platform/errors.ts";
import type { Address, Clock } from "../platform/ports.ts";
import { SERVER_NAME } from "../tls/certificates.ts";
import { wrongDateAt } from "../tls/verification.ts";
import { NOT_SIGNED, refusedCertificate } from "./errors.ts";

const PROBE_TIMEOUT_MS = 2000;
/** The result of a probe is used for this long, since servers call each other many times a second. */
const FRESH_MS = 2000;

export class CertificateDates {
  readonly #probes = new Map<
    Address,
    { readonly atMs: number; readonly problem: Promise<string | undefined> }
  >();

  constructor(private readonly clock: Clock) {}

  /** Resolves with the error of a call to this address, or with a better one that names the date. */
  async explain(error: unknown, address: Address): Promise<unknown> {
    if (!(error instanceof UnreachableError && error.absence === NOT_SIGNED)) return error;
    const nowMs = this.clock.monotonicMs();
    for (const [each, { atMs }] of this.#probes) if (nowMs - atMs > FRESH_MS) this.#probes.delete(each);
    const probe = this.#probes.get(address) ?? { atMs: nowMs, problem: this.#probe(address) };
    this.#probes.set(address, probe);
    const problem = await probe.problem;
    return problem === undefined ? error : refusedCertificate(address, problem);
  }

  /** Reads the certificate without verifying it. So the connection shows no identity, and carries no data. */
  #probe(address: Address): Promise<string | undefined> {
    const { promise, resolve } = Promise.withResolvers<string | undefined>();
    const options = { servername: SERVER_NAME, ALPNProtocols: ["h2"], rejectUnauthorized: false };
    const socket = tls.connect({ ...splitAddress(address), ...options });
    socket.once("secureConnect", () => resolve(wrongDateAt(socket)));
    for (const event of ["error", "close"]) socket.on(event, () => resolve(undefined));
    const cancel = this.clock.after(PROBE_TIMEOUT_MS, () => resolve(undefined));
    return promise.finally(() => {
      cancel();
      socket.destroy();
    });
  }
}
