import { Ensemble } from "../../scripts/zk_ensemble.ts";
import { freePort } from "../e2e/harness/ports.ts";

/**
 * Starts an ensemble on free ports in a folder of its own; disposing ends it and removes the folder. `tls` names
 * certificates.
 */
export async function temporaryEnsemble(nodes = 3, tls?: string): Promise<Ensemble & AsyncDisposable> {
  const folder = await Deno.makeTempDir({ prefix: "kv-zookeeper-" });
  const ensemble = Ensemble.findOrMake(folder, { nodes, basePort: freePort(), tls });
  const dispose = async () => {
    await ensemble.stop();
    await Deno.remove(folder, { recursive: true });
  };
  try {
    await ensemble.start();
  } catch (error) {
    await dispose();
    throw error;
  }
  return Object.assign(ensemble, { [Symbol.asyncDispose]: dispose });
}
