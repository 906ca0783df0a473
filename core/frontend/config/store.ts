/** The present values of Redis' parameters in one process. */

import { type Conf, DEFAULTS, type ParameterName } from "../parameters.ts";

/** The ring has the present values of the parameters whose scope is the cluster. This has only their first ones. */
export class ParameterStore {
  /** What the user has set, by a directive or with CONFIG SET. */
  #given: Partial<Conf>;
  #defaults = DEFAULTS;
  readonly #listeners: ((changes: Partial<Conf>) => void)[] = [];

  constructor(given: Partial<Conf> = {}) {
    this.#given = given;
  }

  get given(): Partial<Conf> {
    return this.#given;
  }

  get<N extends ParameterName>(name: N): Conf[N] {
    return this.#given[name] ?? this.#defaults[name];
  }

  /** Replaces the table's defaults by values that describe this process. */
  assume(defaults: Partial<Conf>): void {
    this.#defaults = { ...this.#defaults, ...defaults };
  }

  set(changes: Partial<Conf>): void {
    this.#given = { ...this.#given, ...changes };
    for (const listener of this.#listeners) listener(changes);
  }

  /** For code that cannot call `get` each time that it needs a value. */
  onChange(listener: (changes: Partial<Conf>) => void): void {
    this.#listeners.push(listener);
  }
}
