/** The pause between two requests of each poll, in milliseconds. They decide what an open page costs the servers. */

export const PERIODS_MS = {
  overview: 2000,
  /** Beside the keys, only the verdict and the owners are shown. */
  overviewBesideKeys: 4500,
  history: 5000,
  list: 5000,
  key: 1000,
  diagnosis: 3000,
  /** Each of these reads up to 200 headers from the store. */
  archive: 15_000,
  /** Between two steps of the one scan for large keys. */
  scan: 20,
};
