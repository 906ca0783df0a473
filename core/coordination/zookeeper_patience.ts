/** The timeout of calls that wait for a majority of ZooKeeper's servers. */

/** The long timeout is this multiple of the configured one. */
const LONG_FACTOR = 5;

/**
 * Lengthens a timeout once it has proved too short, until a call is prompt again. If the majority needs a slow server,
 * every commit is late at every server, and a session that moved on each time would never learn of a success.
 */
export class PatientTimeout {
  #isLong = false;

  constructor(private readonly shortMs: number) {}

  get ms(): number {
    return this.#isLong ? LONG_FACTOR * this.shortMs : this.shortMs;
  }

  missed(): void {
    this.#isLong = true;
  }

  answered(tookMs: number): void {
    if (tookMs <= this.shortMs / 4) this.shorten();
  }

  shorten(): void {
    this.#isLong = false;
  }
}
