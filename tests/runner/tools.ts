/** What tests need beyond Deno. {@link needs} is the only way to skip a test. */

import { resolve } from "node:path";
import { COMMITS } from "../releases/releases.ts";

interface Tool {
  /** For people: what it is. */
  readonly title: string;
  /** A shell command that succeeds where the tool can be used. It runs in the project. */
  readonly probe: string;
  /** Of Debian 12. */
  readonly packages?: readonly string[];
  /** Of conda-forge, for what Debian lacks. */
  readonly conda?: { readonly packages: readonly string[]; readonly directory: string };
  /** How to get it, where the packages are not enough. */
  readonly advice?: string;
  /** Matches a test file that uses the tool, and so must declare it. */
  readonly use?: RegExp;
}

/** Debian installs Python's libraries for this interpreter. */
export const PYTHON = "/usr/bin/python3";

/** Where the Redis is installed with which kv is compared. */
const REDIS_8 = Deno.env.get("KV_REDIS_8") || resolve(import.meta.dirname!, "../../.tools/redis-8");
export const REFERENCE_REDIS = `${REDIS_8}/bin/redis-server`;
const VALKEY_9 = Deno.env.get("KV_VALKEY") || resolve(import.meta.dirname!, "../../.tools/valkey");
export const VALKEY = `${VALKEY_9}/bin/valkey-server`;
const MINIO_DIRECTORY = Deno.env.get("KV_MINIO") || resolve(import.meta.dirname!, "../../.tools/minio");
export const MINIO = `${MINIO_DIRECTORY}/bin/minio`;
const HELM_DIRECTORY = Deno.env.get("KV_HELM") || resolve(import.meta.dirname!, "../../.tools/helm");
export const HELM = `${HELM_DIRECTORY}/bin/helm`;
export const KUBERNETES = Deno.env.get("KV_KUBERNETES") ||
  resolve(import.meta.dirname!, "../../.tools/kubernetes");
/** Whether the tests of containers use this machine's Docker and kind, instead of an engine of their own. */
export const USES_KIND = Deno.env.get("KV_CONTAINERS") === "kind";

/** The Python with current libraries. Debian's redis-py is too old to send today's handshake. */
const PYTHON_CLIENTS = resolve(import.meta.dirname!, "../../.tools/python-clients");
export const CURRENT_PYTHON = `${PYTHON_CLIENTS}/bin/python`;
/** Where Debian installs Go's libraries. */
export const GO_PATH = "/usr/share/gocode";

const PRIVILEGED = "run the tests as root; a container must be privileged";

const TABLE = {
  zookeeper: {
    title: "Java and ZooKeeper",
    probe: `command -v "\${JAVA_HOME:+$JAVA_HOME/bin/}java" &&
      test -e "\${ZOOKEEPER_HOME:-/usr/share/java/zookeeper.jar}"`,
    packages: ["default-jre-headless", "zookeeper"],
    advice: "or name Java 11 or later in JAVA_HOME, and an unpacked ZooKeeper 3.8 in ZOOKEEPER_HOME",
    use: /\b(Ensemble\.start|ZooKeepers\.start|temporaryEnsemble|startStage)\(/,
  },
  "debian-zookeeper": {
    title: "Java and ZooKeeper at the paths of the systemd unit",
    probe: "test -x /usr/bin/java && test -e /usr/share/java/zookeeper.jar",
    packages: ["default-jre-headless", "zookeeper"],
    use: /\bmachine\.startZooKeeper\(/,
  },
  redis: {
    title: "Redis",
    probe: "command -v redis-server && command -v redis-cli",
    packages: ["redis-server"],
    use: /"redis-cli"|\bredisCli\(/,
  },
  // The oldest that must load kv's RDB files.
  "redis-7.0": {
    title: "Redis 7.0",
    probe: "redis-server --version | grep -F ' v=7.0.'",
    packages: ["redis-server"],
    advice: "the first redis-server on the PATH must be a 7.0, as that of Debian 12 and Ubuntu 24.04 is",
  },
  // Other versions differ in error texts.
  "redis-8": {
    title: "Redis 8.8",
    probe: `"${REFERENCE_REDIS}" --version | grep -F ' v=8.8.'`,
    conda: { packages: ["redis-server=8.8.0"], directory: REDIS_8 },
    advice:
      "install micromamba, with which scripts/test gets it; or name a directory with bin/redis-server in KV_REDIS_8",
    use: /\bstartReferenceRedis\(/,
  },
  valkey: {
    title: "Valkey 9",
    probe: `"${VALKEY}" --version | grep -F ' v=9.'`,
    conda: { packages: ["valkey-server=9.1.0"], directory: VALKEY_9 },
    advice:
      "install micromamba, with which scripts/test gets it; or name a directory with bin/valkey-server in KV_VALKEY",
  },
  minio: {
    title: "MinIO",
    probe: `"${MINIO}" --version`,
    conda: { packages: ["minio-server=2025.01.20.14.49.07"], directory: MINIO_DIRECTORY },
    advice:
      "install micromamba, with which scripts/test gets it; or name a directory with bin/minio in KV_MINIO",
    use: /\bMinio\.start\(/,
  },
  "redis-py": { title: "redis-py", probe: `${PYTHON} -c 'import redis'`, packages: ["python3-redis"] },
  "python-clients": {
    title: "current redis-py and kombu",
    probe: `"${CURRENT_PYTHON}" -c 'import redis, kombu'`,
    conda: { packages: ["python=3.13", "redis-py=7.4", "kombu=5.6"], directory: PYTHON_CLIENTS },
    advice: "install micromamba, with which scripts/test gets them",
  },
  "redis-rb": { title: "redis-rb", probe: "ruby -r redis -e ''", packages: ["ruby-redis"] },
  redigo: {
    title: "Go and redigo",
    probe: `command -v go && cd ${GO_PATH}/src/github.com && ls gomodule/redigo FZambia/sentinel mna/redisc`,
    packages: [
      "golang-go",
      "golang-github-gomodule-redigo-dev",
      "golang-github-fzambia-sentinel-dev",
      "golang-github-mna-redisc-dev",
    ],
  },
  celery: { title: "Celery", probe: `${PYTHON} -c 'import celery'`, packages: ["python3-celery"] },
  rq: { title: "RQ", probe: "command -v rq", packages: ["python3-rq"] },
  sidekiq: { title: "Sidekiq", probe: "command -v sidekiq", packages: ["ruby-sidekiq"] },
  etcd: { title: "etcd", probe: "command -v etcd", packages: ["etcd-server"] },
  chromium: {
    title: "Chromium",
    probe: "chromium --version",
    packages: ["chromium"],
    use: /\bBrowser\.\w+\(/,
  },
  promtool: { title: "promtool", probe: "command -v promtool", packages: ["prometheus"], use: /"promtool"/ },
  "redis-exporter": {
    title: "Prometheus' exporter for Redis",
    probe: "command -v prometheus-redis-exporter",
    packages: ["prometheus-redis-exporter"],
    use: /"prometheus-redis-exporter"/,
  },
  openssl: {
    title: "OpenSSL 3",
    probe: "openssl version | grep '^OpenSSL [3-9]'",
    packages: ["openssl"],
    use: /\bnew OpenSsl\(/,
  },
  script: {
    title: "script of util-linux",
    probe: "command -v script",
    packages: ["bsdutils"],
    use: /\bshellAtTerminal\(/,
  },
  node: {
    title: "Node.js and npm",
    probe: "command -v npm && node --eval 'process.exit(parseInt(process.versions.node) >= 26 ? 0 : 1)'",
    advice: "install Node.js 26 or later, with npm",
    use: /\bNPM_INSTALL\b/,
  },
  git: { title: "git", probe: "command -v git", packages: ["git"] },
  history: {
    title: "the releases in git's history",
    probe: `git cat-file -e '${COMMITS["0.8"]}^{commit}'`,
    advice: "run the tests in a clone; in a shallow one, run git fetch --unshallow",
    use: /\bcheckOut\(/,
  },
  // The runner leaves out a file that needs another kind of kv than the tested one. See KINDS.
  "start-script": {
    title: "a kv that begins with a start script: scripts/kv, or a packed bin/kv",
    probe: 'test "$(head -c 2 "${KV_BIN:-scripts/kv}")" = "#!"',
    advice: "a compiled kv has none; run the test without --compiled",
    use: /\["entrypoint"/,
  },
  packed: {
    title: "a packed bin/kv",
    probe: 'test "$(head -c 2 "$KV_BIN")" = "#!"',
    advice: "scripts/test builds it, and names it in KV_BIN",
  },
  ipv6: {
    title: "IPv6 on loopback",
    probe: "grep -E '^0{31}1 ' /proc/net/if_inet6",
    advice: "sysctl net.ipv6.conf.lo.disable_ipv6=0",
  },
  procfs: { title: "Linux's /proc", probe: "test -r /proc/self/status" },
  root: { title: "root", probe: 'test "$(id -u)" = 0', advice: "run the tests as root" },
  mount: {
    title: "the right to mount",
    probe: `d=$(mktemp -d) && trap 'rmdir "$d"' EXIT && mount -t tmpfs tmpfs "$d" && umount "$d"`,
    advice: PRIVILEGED,
  },
  helm: {
    title: "Helm",
    probe: `"${HELM}" version`,
    conda: { packages: ["kubernetes-helm=4"], directory: HELM_DIRECTORY },
    advice:
      "install micromamba, with which scripts/test gets it; or name a directory with bin/helm in KV_HELM",
    use: /\brun\(HELM\b/,
  },
  engine: USES_KIND ? { title: "Docker", probe: "docker info && docker compose version" } : {
    title: "mmdebstrap, namespaces and cgroup v1",
    probe:
      `command -v mmdebstrap && command -v apt-ftparchive && test -w /sys/fs/cgroup/memory/cgroup.procs &&
      unshare --mount --net --pid --cgroup --fork true`,
    packages: ["mmdebstrap", "apt-utils"],
    advice: `${PRIVILEGED}. On a machine with Docker and kind, set KV_CONTAINERS=kind instead`,
    use: /\bEngine\.start\(/,
  },
  kubernetes: USES_KIND ? { title: "kind and kubectl", probe: "kind version && command -v kubectl" } : {
    title: "the programs of Kubernetes",
    probe: `cd "${KUBERNETES}/bin" && ls kubelet kube-apiserver kubectl etcd coredns`,
    conda: {
      packages: [...["server", "node", "client"].map((part) => `kubernetes-${part}=1.34`), "etcd", "coredns"],
      directory: KUBERNETES,
    },
    advice: "install micromamba, with which scripts/test gets them; or name their directory in KV_KUBERNETES",
    use: /\bstartKubernetes\(/,
  },
  volumes: {
    title: "loop devices, mkfs.ext4 and xfs_io",
    probe: 'command -v mkfs.ext4 && command -v xfs_io && test -w "$(losetup --find)"',
    packages: ["e2fsprogs", "xfsprogs"],
    advice: PRIVILEGED,
  },
  network: {
    title: "network namespaces",
    probe: `n=kv-e2e-$$-probe && ip netns add $n && trap 'ip netns del $n' EXIT &&
      nsenter --net=/run/netns/$n nft list tables`,
    packages: ["iproute2", "nftables", "util-linux"],
    advice: PRIVILEGED,
  },
} satisfies Record<string, Tool>;

export type ToolName = keyof typeof TABLE;
export const TOOLS: Readonly<Record<ToolName, Tool>> = TABLE;
const NAMES = Object.keys(TOOLS) as ToolName[];

/** The kinds of kv that tests run, each with the needs that it cannot meet. */
const KINDS = {
  packed: [],
  source: ["packed"],
  compiled: ["packed", "start-script"],
} satisfies Record<string, ToolName[]>;

export type Kind = keyof typeof KINDS;

/** Whether the test file with this text can run on that kind of kv. */
export function runsOn(kind: Kind, text: string): boolean {
  const declared = declaredTools(text);
  return !KINDS[kind].some((name) => declared.includes(name));
}

/** Probes anew at each call. */
export function isAvailable(name: ToolName): boolean {
  const cwd = `${import.meta.dirname}/../..`;
  return new Deno.Command("sh", { args: ["-c", TOOLS[name].probe], cwd }).outputSync().success;
}

/** Says that the tool is missing, and how to get it. */
export function lackOf(name: ToolName): string {
  const { title, packages, advice } = TOOLS[name];
  const ways = [packages && `apt-get install ${packages.join(" ")}`, advice].filter(Boolean);
  return `missing: ${title} (${ways.join("; ")})`;
}

export interface Needs {
  readonly ignore: boolean;
}

const probed = new Map<ToolName, boolean>();

/**
 * The options of a test or step that is skipped without these tools. Call it in the test's own file, with
 * literal names: the runner reads there what to install.
 */
export function needs(...names: ToolName[]): Needs {
  for (const name of names.filter((name) => !probed.has(name))) {
    probed.set(name, isAvailable(name));
    if (!probed.get(name)) console.error(lackOf(name));
  }
  return { ignore: names.some((name) => !probed.get(name)) };
}

/** The tools that the text of a test file asks for. */
export function declaredTools(text: string): ToolName[] {
  const calls = text.replaceAll("networkTest(", 'needs("network", "zookeeper")').match(/\bneeds\([^)]*\)/g);
  return NAMES.filter((name) => calls?.some((call) => call.includes(`"${name}"`)));
}

/** The tools that a test file, or one of its tests, uses without asking for them. */
export function undeclaredTools(text: string): ToolName[] {
  const parts = [text, ...text.match(/^Deno\.test\(.*(\n( .*|\}, .*|$))*/gm) ?? []];
  return NAMES.filter((name) =>
    parts.some((part) => TOOLS[name].use?.test(part) && !declaredTools(part).includes(name))
  );
}
