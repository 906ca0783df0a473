/**
 * A new cluster that is still loading its data. Only its first ring can begin that state, and the loader ends it. It is in
 * the ring, since every owner acts on it, and since it must outlast any one machine.
 */

import type { Ring } from "./ring.ts";
import { KvError, reasonOf } from "../platform/errors.ts";
import type { SetLoaderRequest } from "../../proto/gen/kv/v1/admin.ts";

/**
 * Returns the error for a machine that was loading a new cluster's initial data, after another machine has taken that
 * job over.
 */
export function otherLoader(): KvError {
  return new KvError("refused", "another machine has taken over the load", { reason: "other-loader" });
}

const LOADING = "the cluster is loading its data from";

/** The services that reach keys, and so are closed during a load. `CALLS_WITHOUT_KEYS` lists their exceptions. */
const KEY_SERVICES = ["/kv.v1.KV/", "/kv.v1.Redis/", "/kv.v1.Databases/"];
const CALLS_WITHOUT_KEYS = ["/kv.v1.Databases/Usage"];

/**
 * Returns the ring with another loader, or with the load ended. Returns a message or an error if the change is refused.
 * A repeated request changes nothing.
 */
export function withLoader(ring: Ring, { loader, replaces }: SetLoaderRequest): Ring | string | KvError {
  const { loading } = ring;
  if (loading === undefined) return loader === undefined ? ring : otherLoader();
  if (loader === "") return "the loader has no ID";
  if (loader === loading.loader) return ring;
  if (replaces !== loading.loader) return otherLoader();
  return { ...ring, loading: loader === undefined ? undefined : { ...loading, loader } };
}

/** Why a caller who shows this loader's ID, or none, may not make the call now. Undefined if it may. */
export function loadingRefusal(
  loading: Ring["loading"],
  loader: string | undefined,
  path: string,
): KvError | undefined {
  if (loader === loading?.loader) return undefined;
  if (!KEY_SERVICES.some((service) => path.startsWith(service)) || CALLS_WITHOUT_KEYS.includes(path)) {
    return undefined;
  }
  // A former loader stays out when the load has ended, too: it would overwrite what clients have written since.
  if (loader !== undefined) return otherLoader();
  return new KvError(
    "unavailable",
    `${LOADING} ${loading!.source}; nothing was done`,
    { reason: "loading" },
  );
}

/**
 * Whether the error is, or wraps, a client's {@link loadingRefusal}, or the refusal of a read from a partial copy.
 * Redis clients get it as `-LOADING`.
 */
export function isLoadingRefusal(error: KvError): boolean {
  return (error.code === "unavailable" || error.code === "refused") && reasonOf(error) === "loading";
}
