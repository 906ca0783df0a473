/** Redis' parameters of the slow log and the latency monitor, for CONFIG and for redis.conf. */

/** `read` returns the value as CONFIG GET shows it; undefined if it does not have the `form`. */
export interface Parameter {
  readonly default: string;
  readonly form: string;
  read(text: string): string | undefined;
}

/** A parameter that is a whole number. */
export function integer(initial: number, min: number): Parameter {
  const read = (text: string) => /^(0|-?[1-9]\d{0,18})$/.test(text) && Number(text) >= min ? text : undefined;
  return { default: String(initial), form: `an integer of at least ${min}`, read };
}

function percentiles(text: string): string | undefined {
  const numbers = (text.match(/\S+/g) ?? []).map(Number);
  return numbers.every((number) => number >= 0 && number <= 100) ? numbers.join(" ") : undefined;
}

/** With Redis' defaults. */
export const PARAMETERS = {
  "slowlog-log-slower-than": integer(10_000, -1),
  "slowlog-max-len": integer(128, 0),
  "latency-monitor-threshold": integer(0, 0),
  "latency-tracking": {
    default: "yes",
    form: "yes or no",
    read: (text) => /^(yes|no)$/.exec(text.toLowerCase())?.[0],
  },
  "latency-tracking-info-percentiles": {
    default: "50 99 99.9",
    form: "numbers from 0 to 100",
    read: percentiles,
  },
} satisfies Record<string, Parameter>;

export type ParameterName = keyof typeof PARAMETERS;

/** The values of {@link PARAMETERS}. A threshold that is off is Infinity. */
export class Settings {
  readonly texts: Readonly<Record<ParameterName, string>>;
  readonly slowMs: number;
  readonly slowEntries: number;
  readonly spikeMs: number;
  readonly tracksLatency: boolean;
  readonly percentiles: readonly number[];

  /** @param given valid values; it may lack some parameters, and have others */
  constructor(given: Readonly<Record<string, string>> = {}) {
    const texts = this.texts = Object.fromEntries(
      Object.entries(PARAMETERS).map(([name, each]) => [name, each.read(given[name] ?? each.default)]),
    ) as Settings["texts"];
    const slowMs = Number(texts["slowlog-log-slower-than"]) / 1000;
    this.slowMs = slowMs < 0 ? Infinity : slowMs;
    this.slowEntries = Number(texts["slowlog-max-len"]);
    this.spikeMs = Number(texts["latency-monitor-threshold"]) || Infinity;
    this.tracksLatency = texts["latency-tracking"] === "yes";
    this.percentiles = (texts["latency-tracking-info-percentiles"].match(/\S+/g) ?? []).map(Number);
  }
}
