/** A Kubernetes cluster whose nodes are containers of the engine: a control plane, and three workers. */

import { assertEquals } from "@std/assert";
import { eventually, runKv } from "../e2e/harness/process.ts";
import { KUBERNETES, USES_KIND } from "../runner/tools.ts";
import { type Engine, IMAGE, RELEASED_IMAGE, SANDBOX } from "./engine.ts";

const CLUSTER = "kv-test";
/** The names of the nodes, and of their containers, as kind chooses them. */
export const NODES = ["control-plane", "worker", "worker2", "worker3"].map((name) => `${CLUSTER}-${name}`);
/** Its volumes are directories that every node can mount, as it could a network disk. */
export const STORAGE_CLASS = "shared";
const VOLUMES = 20;

/**
 * Starts the cluster, to which the engine's kubectl and helm then point. Its nodes get today's image and that of the
 * last release. Disposal removes it.
 */
export async function startKubernetes(engine: Engine): Promise<AsyncDisposable> {
  await using cleanup = new AsyncDisposableStack();
  const volumes = `${engine.workspace}/volumes`;
  for (let i = 0; i < VOLUMES; i++) Deno.mkdirSync(`${volumes}/${i}`, { recursive: true });
  if (USES_KIND) {
    cleanup.defer(() => removeKind(engine, volumes));
    await startKind(engine, volumes);
  } else {
    await startNodes(engine, volumes);
  }
  const nodes = NODES.map((name) => `node/${name}`).join(" ");
  const ready = `kubectl wait --for=condition=Ready ${nodes} && kubectl get serviceaccount default`;
  await eventually("the nodes are ready", () => engine.run(ready), 3000, 600_000);
  await engine.run(
    `kubectl taint --overwrite node ${NODES[0]} node-role.kubernetes.io/control-plane:NoSchedule`,
  );
  await engine.run(
    'kubectl apply -f - <<<"$1"',
    JSON.stringify({ apiVersion: "v1", kind: "List", items: storage() }),
  );
  return cleanup.move();
}

async function startKind(engine: Engine, volumes: string): Promise<void> {
  const extraMounts = [{ hostPath: volumes, containerPath: "/volumes" }];
  const nodes = NODES.map((_, i) => ({ role: i === 0 ? "control-plane" : "worker", extraMounts }));
  const configuration = JSON.stringify({ apiVersion: "kind.x-k8s.io/v1alpha4", kind: "Cluster", nodes });
  await engine.run(`kind create cluster --name ${CLUSTER} --config - <<<"$1"`, configuration);
  await engine.run(`kind load docker-image --name ${CLUSTER} ${IMAGE} ${RELEASED_IMAGE}`);
}

/** The files in the volumes belong to the pods' users, so a container deletes them. */
async function removeKind(engine: Engine, volumes: string): Promise<void> {
  await engine.run(`kind delete cluster --name ${CLUSTER}`);
  await engine.docker("run", "--rm", `--volume=${volumes}:/volumes`, IMAGE, "sh", "-c", "rm -rf /volumes/*");
}

/** The nodes use the sandbox's programs, and end with it. */
async function startNodes(engine: Engine, volumes: string): Promise<void> {
  const shared = `${engine.workspace}/cluster`;
  await writeCredentials(shared, `${engine.workspace}/.kube`);
  await engine.run(
    `printf 'FROM debian:stable-slim\nENTRYPOINT ["sleep", "infinity"]' | docker build --quiet --tag kv-test-pause -
    docker save --output "$1/images.tar" ${IMAGE} ${RELEASED_IMAGE} kv-test-pause
    docker network create --subnet 172.30.0.0/24 nodes`,
    shared,
  );
  const mounts = [
    ...["/usr", "/etc/alternatives", KUBERNETES, SANDBOX].map((path) => `${path}:${path}:ro`),
    ...[`${shared}:/cluster`, `${volumes}:/volumes`, "/var/lib"],
  ];
  for (const [i, name] of NODES.entries()) {
    await engine.docker(
      ...["run", "--detach", "--privileged", "--cgroupns=private", "--tmpfs=/run", "--network=nodes"],
      ...[`--name=${name}`, `--hostname=${name}`, `--ip=172.30.0.1${i}`],
      ...[`--env=PATH=/usr/sbin:/usr/bin:${KUBERNETES}/bin`, ...mounts.map((mount) => `--volume=${mount}`)],
      ...["debian:stable-slim", "tini", "--", `${SANDBOX}/node.sh`, `${i}`, `${NODES.length}`],
    );
  }
}

/** Writes the API server's certificate, and the one login that all components share. */
async function writeCredentials(shared: string, home: string): Promise<void> {
  for (const words of [["ca"], ["node", "172.30.0.10"]]) {
    assertEquals((await runKv(["cert", ...words, "--dir", shared])).code, 0);
  }
  const token = crypto.randomUUID();
  Deno.writeTextFileSync(`${shared}/tokens`, `${token},test,test,system:masters\n`);
  const ca = Deno.readFileSync(`${shared}/node/ca.crt`).toBase64();
  const kubeconfig = JSON.stringify({
    "apiVersion": "v1",
    "kind": "Config",
    "clusters": [{
      name: CLUSTER,
      cluster: { "server": "https://172.30.0.10:6443", "certificate-authority-data": ca },
    }],
    "users": [{ name: CLUSTER, user: { token } }],
    "contexts": [{ name: CLUSTER, context: { cluster: CLUSTER, user: CLUSTER } }],
    "current-context": CLUSTER,
  });
  Deno.mkdirSync(home);
  for (const path of [`${shared}/kubeconfig`, `${home}/config`]) {
    Deno.writeTextFileSync(path, kubeconfig, { mode: 0o600 });
  }
}

function storage(): object[] {
  const anyNode = { matchExpressions: [{ key: "kubernetes.io/os", operator: "In", values: ["linux"] }] };
  const volumes = Array.from({ length: VOLUMES }, (_, i) => ({
    apiVersion: "v1",
    kind: "PersistentVolume",
    metadata: { name: `${STORAGE_CLASS}-${i}` },
    spec: {
      storageClassName: STORAGE_CLASS,
      accessModes: ["ReadWriteOnce"],
      capacity: { storage: "100Gi" },
      local: { path: `/volumes/${i}` },
      nodeAffinity: { required: { nodeSelectorTerms: [anyNode] } },
    },
  }));
  const storageClass = {
    apiVersion: "storage.k8s.io/v1",
    kind: "StorageClass",
    metadata: { name: STORAGE_CLASS },
    provisioner: "kubernetes.io/no-provisioner",
    allowVolumeExpansion: true,
    volumeBindingMode: "WaitForFirstConsumer",
  };
  return [storageClass, ...volumes];
}
