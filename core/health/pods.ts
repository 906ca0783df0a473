/** Advice for a cluster in Kubernetes, whose operator runs `kubectl` and `helm`, and starts no server by hand. */

import type { ServerStatus } from "../client/api.ts";
import { splitAddress } from "../platform/address.ts";
import type { Address } from "../platform/ports.ts";
import type { Pod } from "../../proto/gen/kv/v1/kv.ts";

/**
 * The pods of a StatefulSet. Each text completes a sentence. A command in it ends at a punctuation mark, by which
 * `commands.ts` finds its end.
 */
export class Pods {
  /** `any` is the pod of a server that answers. All have its namespace and release. */
  private constructor(private readonly any: Pod, private readonly servers: readonly ServerStatus[]) {}

  /** Returns undefined unless a server says that it runs in a pod. */
  static of(servers: readonly ServerStatus[]): Pods | undefined {
    const [any] = servers.flatMap(({ reply }) => reply?.launch?.pod ?? []);
    return any && new Pods(any, servers);
  }

  kubectl(words: string): string {
    const { namespace } = this.any;
    return `kubectl ${namespace === "" ? "" : `-n ${namespace} `}${words}`;
  }

  /** The command that changes one value of the chart. */
  helm(value: string): string {
    return helmUpgrade(this.any, value);
  }

  /** The name of the pod at this address. One that does not answer is known by the first label of its host. */
  nameAt(address: Address): string {
    const reported = this.servers.find((server) => server.address === address)?.reply?.launch?.pod;
    const [label = ""] = splitAddress(address).host.split(".");
    return reported?.name ?? (label.startsWith(`${this.#statefulSet}-`) ? label : "POD");
  }

  /** The name of a pod that answers. */
  get running(): string {
    return this.any.name;
  }

  get #statefulSet(): string {
    return this.any.name.replace(/-\d+$/, "");
  }

  get findDown(): string {
    return `find the pods that are not ready with ${
      this.kubectl("get pods -o wide")
    }, and check that all can reach each other`;
  }

  get checkLog(): string {
    return `check the log with ${this.kubectl(`logs ${this.any.name}`)}. If this lasts, restart it with ${
      this.kubectl(`delete pod ${this.any.name}`)
    }`;
  }

  /**
   * The advice for a pod that does not answer.
   *
   * @param mayDiscard whether the other pods have all of its data, and can give them to an empty one
   */
  revive(address: Address, mayDiscard: boolean): string {
    const name = this.nameAt(address);
    const ordinal = /-(\d+)$/.exec(name)?.[1];
    const replicas = ordinal === undefined ? "N" : Number(ordinal) + 1;
    const volume = mayDiscard
      ? `If its volume is gone too, first run ${this.kubectl(`delete pvc data-${name} --wait=false`)}`
      : "Keep its volume, whose data the cluster may need";
    return [
      `see why with ${this.kubectl(`describe pod ${name}`)}`,
      `If its node is gone for good, run ${this.kubectl(`delete pod ${name} --force`)}`,
      volume,
      `If the StatefulSet was scaled down, bring the pod back with ${
        this.kubectl(`scale statefulset ${this.#statefulSet} --replicas ${replicas}`)
      }, and drain it first`,
    ].join(". ");
  }

  /** The advice if pods have different passwords. A pod has that of the Secret at its start, and gets no older one. */
  get otherPassword(): string {
    return "if the Secret has a new password, add it in a pod " +
      `that has the old one, with ${this.kubectl("exec POD -- kv user set default '>NEW'")}`;
  }

  /** Returns the advice for a problem of this kind, with the way to follow it in Kubernetes unless it names one. */
  complete(kind: string, todo: string): string {
    if (/\b(kubectl|helm) /.test(todo)) return todo;
    const way = this.#wayFor(kind, todo);
    return way === undefined ? todo : `${todo.replace(/\.$/, "")}. In Kubernetes, ${way}`;
  }

  #wayFor(kind: string, todo: string): string | undefined {
    if (kind === "disks" && /space|disk/.test(todo)) {
      return `enlarge a volume with ${this.kubectl("edit pvc data-POD")}`;
    }
    if (todo.includes("--memory-bytes-max")) return `run ${this.helm("resources.limits.memory=SIZE")}`;
    if (todo.includes("CPU limit")) return `run ${this.helm("resources.requests.cpu=N")}`;
    if (!["voters", "coordinator", "keys", "links", "servers", "replicas"].includes(kind)) return undefined;
    const look = `see the pods with ${this.kubectl("get pods -o wide")}, and a log with ${
      this.kubectl("logs POD")
    }`;
    return todo.includes("--peers")
      ? `${look}. The chart sets --peers: add a pod with ${this.helm("replicas=N")}`
      : look;
  }
}

/** Returns the command that changes one value of the pod's Helm release. */
export function helmUpgrade({ namespace, helmRelease }: Pod, value: string): string {
  const place = namespace === "" ? "" : ` -n ${namespace}`;
  return `helm upgrade ${helmRelease || "RELEASE"} CHART${place} --reuse-values --set ${value}`;
}
