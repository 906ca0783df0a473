/** Asks the page's server again and again, while somebody can see the answer. */

const TIMEOUT_MS = 20_000;

/** The server has refused a request, or could not serve it. */
export class Refusal extends Error {
  /** @param {number} status @param {string} message */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

/**
 * @template T
 * @param {string} path below /console/
 * @param {AbortSignal} signal
 * @returns {Promise<T>}
 */
export async function get(path, signal) {
  // Unlike the document's URL, this one has no credentials, which fetch would refuse.
  const url = new URL(`console/${path}`, location.origin + location.pathname);
  const response = await fetch(url, { signal: AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]) });
  if (!response.ok) throw new Refusal(response.status, (await response.text()).trim());
  const document = await response.json();
  signal.throwIfAborted();
  return document;
}

export class Poll {
  /** @type {AbortController | undefined} */
  #running;

  /**
   * @param {number} periodMs the pause between two runs
   * @param {(signal: AbortSignal) => Promise<void>} run
   * @param {(error: Error) => void} failed
   */
  constructor(periodMs, run, failed) {
    this.periodMs = periodMs;
    this.run = run;
    this.failed = failed;
  }

  /** Abandons the run in progress. If `isWanted`, it starts the next one at once. @param {boolean} isWanted */
  restart(isWanted) {
    this.#running?.abort();
    this.#running = isWanted ? new AbortController() : undefined;
    if (this.#running !== undefined) void this.#loop(this.#running.signal);
  }

  /** @param {AbortSignal} signal */
  async #loop(signal) {
    while (!signal.aborted) {
      try {
        await this.run(signal);
      } catch (error) {
        if (signal.aborted) return;
        this.failed(/** @type {Error} */ (error));
        // Each further request would ask for the password again.
        if (error instanceof Refusal && error.status === 401) return;
      }
      await new Promise((resolve) => setTimeout(resolve, this.periodMs));
    }
  }
}
