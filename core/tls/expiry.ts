/** Reports a certificate that is in use, and is near its end or past it. */

import type { Certificate } from "./x509.ts";
import type { World } from "../platform/ports.ts";
import { Trouble } from "../platform/troubles.ts";

/** The end is near when this share of a certificate's life is left. Renewal tools act well before that. */
const NEAR_SHARE = 0.1;

export class ExpiryWatch {
  readonly #ends: Trouble;
  readonly #expired: Trouble;

  constructor(private readonly world: Pick<World, "clock" | "log">) {
    this.#ends = new Trouble(world, "certificate-ends");
    this.#expired = new Trouble(world, "certificate-expired");
  }

  /** Judges the first certificate to expire of those in use. `path` is its file. */
  check({ notBeforeMs, notAfterMs }: Certificate, path: string): void {
    const leftMs = notAfterMs - this.world.clock.wallMs();
    const date = new Date(notAfterMs).toISOString();
    if (leftMs <= 0) this.#expired.report(`${path} expired on ${date}`);
    else this.#expired.resolve();
    const isNear = leftMs > 0 && leftMs <= NEAR_SHARE * (notAfterMs - notBeforeMs);
    if (isNear) this.#ends.report(`${path} expires on ${date}`);
    else this.#ends.clear();
  }

  stop(): void {
    this.#ends.clear();
    this.#expired.clear();
  }
}
