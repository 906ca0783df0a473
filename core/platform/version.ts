/** The version of this release. npm needs it in package.json, so that is its one place. */

import manifest from "../../package.json" with { type: "json" };

/** Shown by `kv --version`, in every status, and in the metric `kv_info`. */
export const VERSION: string = manifest.version;
