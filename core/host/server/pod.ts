/** The Kubernetes pod in which this server runs, as the chart describes it in the environment. */

import { environment } from "../../platform/system.ts";
import type { Pod } from "../../../proto/gen/kv/v1/kv.ts";

/** Returns the pod, or undefined outside of one. */
export function ownPod(): Pod | undefined {
  const name = environment("KV_POD");
  if (!name) return undefined;
  return {
    name,
    namespace: environment("KV_POD_NAMESPACE") ?? "",
    helmRelease: environment("KV_HELM_RELEASE") ?? "",
  };
}
