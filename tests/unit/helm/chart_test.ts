/** What the chart renders, and what it refuses. tests/containers runs it on kubelets. */

// deno-lint-ignore-file no-explicit-any
import {
  assert,
  assertEquals,
  assertMatch,
  assertNotMatch,
  assertObjectMatch,
  assertThrows,
} from "@std/assert";
import { parse } from "@std/yaml";
import { cpSync } from "node:fs";
import { TempDirectory } from "../../e2e/harness/process.ts";
import { run } from "../../e2e/harness/system.ts";
import { HELM, needs } from "../../runner/tools.ts";
import { COMMITS } from "../../releases/releases.ts";

const PROJECT = `${import.meta.dirname}/../../..`;
const CHART = `${PROJECT}/scripts/helm`;
const read = (path: string) => Deno.readTextFileSync(`${CHART}/${path}`);

/** Returns the objects by `KIND/NAME`. */
function render(values: object, flags: readonly string[] = [], chart = CHART): Record<string, any> {
  const settings = Object.entries({ allowNoPassword: true, ...values }).map(([key, value]) =>
    `--set-json=${key}=${JSON.stringify(value)}`
  );
  const text = run(HELM, "template", "kv", chart, "--kube-version=1.34", ...settings, ...flags);
  const objects = text.split(/^---$/m).map((each) => parse(each) as any).filter(Boolean);
  const byName = Object.fromEntries(objects.map((each) => [`${each.kind}/${each.metadata.name}`, each]));
  assertEquals(Object.keys(byName).length, objects.length, "two objects have one name");
  return byName;
}

function podOf(values: object): any {
  return render(values)["StatefulSet/kv"].spec.template.spec;
}

/** The paths of all keys, down to lists and to maps without keys. */
function pathsIn(values: any, keysOf = (each: any) => each, prefix = ""): string[] {
  const keys = Array.isArray(values) || typeof values !== "object" ? {} : keysOf(values) ?? {};
  return Object.keys(keys).flatMap((key) => [prefix + key, ...pathsIn(keys[key], keysOf, `${prefix}${key}.`)])
    .sort();
}

Deno.test("chart: values.yaml, the schema and the templates know the same values, and the alerts are those of scripts/monitoring", () => {
  const values = parse(read("values.yaml")) as any;
  const blocks = [
    ...read("templates/_values.tpl").matchAll(/define "kv\.(?:later|earlier)\w+" -\}\}\n(.*?)\{\{- end/gs),
  ];
  const [later, earlier] = blocks.map(([, text]) => parse(text!) as any);
  assertEquals(later, Object.fromEntries(Object.entries(values).filter(([key]) => !(key in earlier))));
  const known = pathsIn({ ...later, ...earlier });
  assertEquals(pathsIn(JSON.parse(read("values.schema.json")), (each) => each.properties), known);
  assertEquals(pathsIn(values).filter((path) => !known.includes(path) && !path.startsWith("resources.")), []);
  assertEquals(
    read("files/alerts.yaml"),
    read("../monitoring/alerts.yaml"),
    "copy alerts.yaml to scripts/helm/files",
  );
});

Deno.test("chart: an unknown key fails an install, and is named by an upgrade", needs("helm"), () => {
  const unknown = { "auth.password": "secret", "storage.class": "fast", "metrics.podMonitor.enable": true };
  const named = "auth (use passwordSecret), metrics.podMonitor.enable, storage.class";
  assertThrows(() => render(unknown), Error, named);
  assertEquals(
    render(unknown, ["--is-upgrade"])["StatefulSet/kv"].metadata.annotations["kv/ignored-values"],
    named,
  );
  assertEquals(render({ "global.region": "x", "enabled": true }), render({}));
  assertThrows(
    () => render({ users: { a: { rules: "", passwordSecret: "a", key: "b" } } }),
    Error,
    "users.a.key",
  );
});

Deno.test("chart: wrong types and contradictions are refused", needs("helm"), () => {
  const refused: [object, string][] = [
    [{ replicas: "three" }, "replicas"],
    [{ replicas: 2 }, "1, or at least 3"],
    [{ separateNodes: "false" }, "separateNodes"],
    [{ sentinelPort: 70_000 }, "sentinelPort"],
    [{ args: "--maxmemory 1gb" }, "args"],
    [{ "storage.size": "20 GB" }, "size"],
    [{ "service.type": "Public" }, "type"],
    [{ "service.trafficDistribution": "Near" }, "trafficDistribution"],
    [{ reads: "replicas" }, "reads"],
    [{ reads: "leased" }, "set reads=confirmed"],
    [{ fullnameOverride: "Cache" }, "fullnameOverride"],
    [{ fullnameOverride: "a".repeat(53) }, "52 characters"],
    [{ tlsTransition: true }, "needs tlsSecret"],
    [{ allowNoPassword: false }, "without a password"],
    [{ allowNoPassword: null, tlsSecret: "t", tlsTransition: true }, "without a password"],
    [{ "users.default": { rules: "", passwordSecret: "a" } }, "user default"],
    [{ "users.shop": { rules: "~* >secret", passwordSecret: "a" } }, "have a password"],
    [{ users: { "a/b": { rules: "", passwordSecret: "a" } } }, "have a slash"],
    [{ "metrics.prometheusRule.enabled": true }, "podMonitor"],
  ];
  for (const [values, words] of refused) {
    assertMatch(
      assertThrows(() => render(values), Error, "Error: ").message.split("Error: ")[1]!,
      new RegExp(words),
    );
  }
});

Deno.test("chart: the notes warn of a missing password, and of ignored values", needs("helm"), async () => {
  // `helm template` prints no notes, and a dry run of Helm 3 would call the user's cluster.
  await using chart = await TempDirectory.make();
  cpSync(CHART, chart.path, { recursive: true });
  const object =
    'kind: Notes\nmetadata: { name: kv }\ntext: {{ include "kv/templates/NOTES.txt" . | toJson }}';
  Deno.writeTextFileSync(`${chart.path}/templates/notes.yaml`, object);
  const notes = (values: object, ...flags: string[]) => render(values, flags, chart.path)["Notes/kv"].text;
  assertMatch(notes({}), /Warning: there is no password/);
  for (const values of [{ args: ["--requirepass", "a"] }, { config: "save ''\nuser a on >b" }]) {
    assertMatch(notes(values), /Warning: args or config seems to have a password/);
  }
  assertNotMatch(notes({ args: ["--maxmemory", 1], config: "# requirepass >x" }), /seems to have/);
  assertNotMatch(notes({ passwordSecret: "kv" }, "--is-upgrade"), /Warning|delete pod/);
  assertMatch(
    notes({ passwordSecrets: "kv" }, "--is-upgrade"),
    /Warning: .* ignores them: passwordSecrets\./,
  );
});

Deno.test(
  "chart: the values of kv 0.8 alone keep their meaning, and its names, selectors and claims stay",
  needs("helm", "history"),
  async () => {
    await using directory = await TempDirectory.make();
    run(
      "sh",
      "-c",
      'git -C "$0" archive "$2" scripts/helm | tar -C "$1" -x',
      PROJECT,
      directory.path,
      COMMITS["0.8"],
    );
    const released = `${directory.path}/scripts/helm`;
    // With --reuse-values, Helm replaces the chart's defaults by those of the installed one.
    const reused = `${directory.path}/reused`;
    cpSync(CHART, reused, { recursive: true });
    cpSync(`${released}/values.yaml`, `${reused}/values.yaml`);
    const archive = { url: "s3://a/b", region: "r", roleArn: "arn", keySecret: "key", caConfigMap: "ca" };
    const cases = [
      {},
      { replicas: 1, sentinelPort: null, announceReplicas: true, archive: null },
      { replicas: "5", sentinelPort: 0, shards: 6, shardPort: 7000, args: ["--maxmemory", 1_000_000_000] },
      {
        "passwordSecret": "p",
        "tlsSecret": "t",
        "separateNodes": false,
        "storage.className": "fast",
        archive,
      },
    ];
    const kept = (objects: Record<string, any>) => {
      const { selector, serviceName, volumeClaimTemplates, podManagementPolicy, template } =
        objects["StatefulSet/kv"].spec;
      const [{ args, resources, securityContext }] = template.spec.containers;
      const services = ["kv", "kv-peers"].map((name) => objects[`Service/${name}`].spec)
        .map((
          { type, selector, ports },
        ) => [type, selector, ports.toSorted((a: any, b: any) => a.port - b.port)]);
      const flags = args.filter((word: string) => !word.startsWith("--http="));
      const pod = [
        template.metadata.labels,
        template.spec.securityContext,
        flags,
        resources,
        securityContext,
      ];
      return [selector, serviceName, volumeClaimTemplates, podManagementPolicy, services, pod];
    };
    for (const values of cases) {
      const upgraded = render(values, ["--is-upgrade"], reused);
      assertEquals(kept(upgraded), kept(render(values, [], released)));
      assertEquals(upgraded, render(values));
    }
  },
);

Deno.test("chart: two copies under one parent share no name and no pod", needs("helm"), async () => {
  await using parent = await TempDirectory.make();
  cpSync(CHART, `${parent.path}/charts/kv`, { recursive: true });
  const dependencies = ["cache", "queue"].map((alias) => ({
    name: "kv",
    version: "*",
    alias,
    condition: `${alias}.enabled`,
  }));
  Deno.writeTextFileSync(
    `${parent.path}/Chart.yaml`,
    JSON.stringify({ apiVersion: "v2", name: "app", version: "1.0.0", dependencies }),
  );
  const objects = render(
    {
      "cache.nameOverride": "cache",
      "queue.fullnameOverride": "jobs",
      "queue.enabled": true,
      "cache.passwordSecret": "a",
      "queue.tlsSecret": "b",
    },
    [],
    parent.path,
  );
  for (const name of ["kv-cache", "jobs"]) {
    const { serviceName, template } = objects[`StatefulSet/${name}`].spec;
    assertEquals(objects[`Service/${serviceName}`].spec.selector, template.metadata.labels);
    assertEquals(objects[`Service/${name}`].spec.selector["app.kubernetes.io/instance"], name);
    assertMatch(template.spec.containers[0].args.join(" "), new RegExp(`--peers=${name}-0.${name}-peers\\.`));
  }
});

Deno.test("chart: zones are a preference, and own rules of placement are added", needs("helm"), () => {
  const own = { topologyKey: "rack", labelSelector: { matchLabels: { a: "b" } } };
  const nodeAffinity = { preferredDuringSchedulingIgnoredDuringExecution: [] };
  const { affinity, topologySpreadConstraints, priorityClassName } = podOf({
    affinity: { nodeAffinity, podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [own] } },
    topologySpreadConstraints: [{ topologyKey: "region", maxSkew: 2 }],
    priorityClassName: "high",
  });
  const {
    requiredDuringSchedulingIgnoredDuringExecution: required,
    preferredDuringSchedulingIgnoredDuringExecution: preferred,
  } = affinity.podAntiAffinity;
  assertEquals(required.map((term: any) => term.topologyKey), ["kubernetes.io/hostname", "rack"]);
  assertEquals(preferred.map((term: any) => term.podAffinityTerm.topologyKey), [
    "topology.kubernetes.io/zone",
  ]);
  assertEquals([affinity.nodeAffinity, priorityClassName], [nodeAffinity, "high"]);
  assertEquals(topologySpreadConstraints, [
    {
      topologyKey: "region",
      maxSkew: 2,
      whenUnsatisfiable: "ScheduleAnyway",
      labelSelector: required[0].labelSelector,
    },
  ]);
});

Deno.test("chart: reads stay in the client's zone only on request", needs("helm"), () => {
  assertNotMatch(JSON.stringify(render({})), /--reads|availability-zone|POD_ZONE|trafficDistribution/);
  assertMatch(JSON.stringify(render({ reads: "leased", allowLeasedReads: true })), /--reads=leased/);
  const objects = render({
    "reads": "followers",
    "announceZones": true,
    "service.trafficDistribution": "PreferSameZone",
  });
  assertEquals(objects["Service/kv"].spec.trafficDistribution, "PreferSameZone");
  assertEquals(objects["Service/kv-peers"].spec.trafficDistribution, undefined);
  const { args, env } = objects["StatefulSet/kv"].spec.template.spec.containers[0];
  assertMatch(args.join(" "), / --reads=followers --availability-zone \$\(POD_ZONE\)( |$)/);
  assertEquals(
    env.find(({ name }: any) => name === "POD_ZONE").valueFrom.fieldRef.fieldPath,
    "metadata.labels['topology.kubernetes.io/zone']",
  );
});

Deno.test("chart: security contexts are overlaid, and OpenShift chooses the IDs", needs("helm"), () => {
  const pod = podOf({
    "podSecurityContext.runAsUser": 1_000_680_000,
    "securityContext.readOnlyRootFilesystem": false,
  });
  assertObjectMatch(pod.securityContext, { runAsUser: 1_000_680_000, runAsNonRoot: true });
  assertObjectMatch(pod.containers[0].securityContext, {
    readOnlyRootFilesystem: false,
    allowPrivilegeEscalation: false,
  });
  assertNotMatch(JSON.stringify(render({ openshift: true })), /65534/);
});

Deno.test("chart: own labels reach every object, but no selector and no claim", needs("helm"), () => {
  const everything = {
    "config": "save ''",
    "networkPolicy.enabled": true,
    "metrics.podMonitor.enabled": true,
  };
  const podLabels = { "app.kubernetes.io/name": "other", "version": 12_345_678 };
  const objects = render({
    ...everything,
    "commonLabels.team": "a",
    "commonAnnotations.note": true,
    podLabels,
  });
  for (const { metadata } of Object.values(objects)) {
    assertEquals([metadata.labels.team, metadata.annotations.note], ["a", "true"]);
  }
  const { selector, template, volumeClaimTemplates } = objects["StatefulSet/kv"].spec;
  assertEquals(template.metadata.labels, { ...selector.matchLabels, team: "a", version: "12345678" });
  assertEquals(
    [Object.keys(selector.matchLabels).length, volumeClaimTemplates[0].metadata],
    [2, {
      name: "data",
    }],
  );
  assertEquals(objects["Pod/kv-test"].metadata.labels["app.kubernetes.io/name"], "kv-test");
});

Deno.test(
  "chart: the network policy is off by default, and keeps the servers' own ports to the release",
  needs("helm"),
  () => {
    assertEquals(render({})["NetworkPolicy/kv"], undefined);
    const clients = [{ podSelector: { matchLabels: { app: "shop" } } }];
    const values = { networkPolicy: { enabled: true, clients }, shards: 2, shardPort: 7000 };
    const [own, redis, http] = render(values)["NetworkPolicy/kv"].spec.ingress;
    assertEquals([own.ports, own.from.length], [undefined, 2]);
    assertEquals(redis, { from: clients, ports: [6379, 26379, 7000, 7001].map((port) => ({ port })) });
    assertEquals(http, { from: clients, ports: [{ port: 9780 }] });
    const monitoring = [{ podSelector: { matchLabels: { app: "prometheus" } } }];
    const watched = render({ networkPolicy: { enabled: true, clients, monitoring } });
    assertEquals(watched["NetworkPolicy/kv"].spec.ingress[2].from, monitoring);
  },
);

Deno.test("chart: the console's port is not published outside the cluster", needs("helm"), () => {
  const portsOf = (type: string) =>
    render({ "service.type": type })["Service/kv"].spec.ports.map(({ port }: any) => port);
  assertEquals(portsOf("ClusterIP"), [6379, 26379, 9780]);
  for (const type of ["NodePort", "LoadBalancer"]) assertEquals(portsOf(type), [6379, 26379]);
});

Deno.test(
  "chart: Prometheus logs in, and every alert reads only this release's metrics",
  needs("helm"),
  () => {
    const metrics = { podMonitor: { enabled: true }, prometheusRule: { enabled: true } };
    const objects = render({ metrics, passwordSecret: "p", passwordSecretKey: "key", tlsSecret: "t" });
    const [endpoint] = objects["PodMonitor/kv"].spec.podMetricsEndpoints;
    assertObjectMatch(endpoint, {
      scheme: "https",
      authorization: { credentials: { name: "p", key: "key" } },
    });
    assertEquals(endpoint.relabelings[0].replacement, "default/kv");
    const rules = objects["PrometheusRule/kv"].spec.groups.flatMap((group: any) => group.rules);
    assert(rules.length > 20);
    for (const { expr } of rules) {
      assertMatch(expr, /job="default\/kv"/);
      assertNotMatch(expr, /\bkv_\w+\b(?!\{job="default\/kv")|job="kv"|\}\{/);
    }
  },
);

Deno.test("chart: the file, users, sidecars and the Service's type take effect", needs("helm"), () => {
  const sidecar = { name: "proxy", image: "proxy" };
  const values = {
    "config": 'maxmemory 1gb\nsave ""\n',
    "users.shop": { rules: "~shop:*  +@all", passwordSecret: "shop", passwordSecretKey: "key" },
    "sidecars": [sidecar],
    "service.type": "LoadBalancer",
  };
  const objects = render(values);
  const { metadata, spec: { containers: [server, ...others], volumes } } =
    objects["StatefulSet/kv"].spec.template;
  assertEquals([objects["ConfigMap/kv-config"].data["redis.conf"], others], [values.config, [sidecar]]);
  assertMatch(
    server.args.join(" "),
    /^server \/config\/redis.conf .* --user-passwords=\/users --user shop on ~shop:\* \+@all$/,
  );
  assertEquals(volumes, [
    {
      name: "users",
      projected: { sources: [{ secret: { name: "shop", items: [{ key: "key", path: "shop" }] } }] },
    },
    { name: "config", configMap: { name: "kv-config" } },
  ]);
  assertEquals(
    [objects["Service/kv"].spec.type, objects["Service/kv-peers"].spec.type],
    ["LoadBalancer", undefined],
  );
  const edited = render({ ...values, config: "maxmemory 2gb" })["StatefulSet/kv"].spec.template.metadata;
  assert(edited.annotations["kv/config-checksum"] !== metadata.annotations["kv/config-checksum"]);
});

Deno.test("chart: no command, argument or probe gets a Secret's value", needs("helm"), () => {
  const users = { shop: { rules: "+@all", passwordSecret: "shop" } };
  for (const replicas of [1, 3]) {
    const objects = render({ replicas, users, passwordSecret: "p" });
    for (
      const { containers } of [objects["StatefulSet/kv"].spec.template.spec, objects["Pod/kv-test"].spec]
    ) {
      const [{ env, ...rest }] = containers;
      const secrets = env.filter((each: any) => each.valueFrom?.secretKeyRef).map(({ name }: any) => name);
      assertEquals(secrets, ["KV_REDIS_PASSWORD"]);
      assertNotMatch(JSON.stringify(rest), /(?<!export REDISCLI_AUTH=\\")\$[({]?KV_REDIS_PASSWORD/);
    }
  }
});

Deno.test("chart: only tlsTransition lets a server with TLS take plain connections", needs("helm"), () => {
  const flags = (values: object) =>
    podOf(values).containers[0].args.filter((word: string) => /^--(tls|insecure)/.test(word));
  assertEquals(flags({}), ["--insecure"]);
  assertEquals(flags({ tlsSecret: "t" }), ["--tls=/tls"]);
  assertEquals(flags({ tlsSecret: "t", tlsTransition: true }), [
    "--tls=/tls",
    "--tls-transition=yes",
    "--insecure",
  ]);
});

Deno.test(
  "chart: an upgrade may turn TLS on only by a transition, and cannot reopen it or drop the password",
  needs("helm"),
  async () => {
    // `helm template` finds no live StatefulSet, so a value stands in for it.
    await using chart = await TempDirectory.make();
    cpSync(CHART, chart.path, { recursive: true });
    const helpers = read("templates/_helpers.tpl")
      .replace(
        'lookup "apps/v1" "StatefulSet" .Release.Namespace (include "kv.name" .)',
        ".Values.global.live",
      );
    Deno.writeTextFileSync(`${chart.path}/templates/_helpers.tpl`, helpers);
    const upgrade = (before: object, after: object, updateRevision = "1", other = {}) => {
      const status = { currentRevision: "1", updateRevision };
      const live = { ...render(before)["StatefulSet/kv"], status, ...other };
      render({ ...after, "global.live": live }, ["--is-upgrade"], chart.path);
    };
    const tls = { tlsSecret: "t" };
    const transition = { ...tls, tlsTransition: true };
    upgrade({}, transition);
    upgrade(transition, transition);
    upgrade(transition, tls);
    upgrade(tls, transition, "stalled");
    assertThrows(() => upgrade({}, tls), Error, "tlsTransition=true first");
    assertThrows(() => upgrade(transition, tls, "rolling"), Error, "may not have TLS yet");
    assertThrows(() => upgrade(tls, {}), Error, "cannot turn it off");
    assertThrows(() => upgrade(tls, transition), Error, "has TLS already");
    const strict = { ...tls, allowNoPassword: false };
    const guarded = { ...strict, passwordSecret: "p" };
    upgrade(strict, guarded);
    upgrade(guarded, tls);
    assertThrows(() => upgrade(guarded, strict), Error, "would drop it");
  },
);
