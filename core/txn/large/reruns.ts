/** Notices units whose runs never settle, such as a script that names a key after the time. */

/** After so many trials, each with other keys than the last, a unit is large. There a miss does not end its run. */
const TRIALS_MAX = 8;
/** So many units are remembered. */
const UNITS_MAX = 4096;

/** For one slot. A unit is known by its age, which it keeps through all its attempts. */
export class Reruns {
  readonly #byAge = new Map<number, { readonly digest: number; readonly trials: number }>();

  /** Notes a trial that has touched keys with these hashes. Returns whether there have been too many. */
  isUnsettled(age: number, keys: readonly { readonly hash: number }[]): boolean {
    const digest = keys.reduce((sum, { hash }) => sum + hash | 0, 0), last = this.#byAge.get(age);
    const trials = (last?.trials ?? 0) + (digest === last?.digest ? 0 : 1);
    if (this.#byAge.size >= UNITS_MAX) this.#byAge.clear();
    this.#byAge.set(age, { digest, trials });
    return trials >= TRIALS_MAX;
  }
}
