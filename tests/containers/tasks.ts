/** The manual's tasks in Kubernetes, in the order in which they run. Each begins with the release as the last has left it. */

import {
  assert,
  assertEquals,
  assertMatch,
  assertNotEquals,
  assertNotMatch,
  assertStringIncludes,
} from "@std/assert";
import { eventually } from "../e2e/harness/process.ts";
import { IMAGE, RELEASED_IMAGE } from "./engine.ts";
import { FIRST_PASSWORD, type Release, SMALL_PODS } from "./release.ts";
import { LAST_RELEASE } from "../releases/releases.ts";

const NEW = "second-password";
/** The change to an example that the manual asks for after `kubectl scale`. */
const AFTER_SCALE = { "--reuse-values": "--reuse-values --force-conflicts" };

export const TASKS: Readonly<Record<string, (release: Release) => Promise<void>>> = {
  async "the install"(release) {
    const placeholders = { "image=REGISTRY/kv:TAG": SMALL_PODS, "PASSWORD": FIRST_PASSWORD };
    assertMatch(await release.follow("install", placeholders), /Phase: +Succeeded/);
    await release.run("kubectl delete pod kv-test");
    await release.settled();
  },

  async "upgrades that cannot work are refused"(release) {
    await release.assertRefused("--set fullnameOverride=other", /without the data.*fullnameOverride=kv/);
    await release.assertRefused("--set tlsSecret=kv-tls", /tlsTransition=true/);
    await release.assertRefused(
      "--set storage.size=40Gi",
      /patch pvc data-kv-0 data-kv-1 data-kv-2 .*\n.*orphan/,
    );
    await release.assertRefused("--set storage.size=1Gi", /cannot shrink/);
    const notes = await release.upgrade("--dry-run=server --set storage.size=20480Mi,auth.password=x");
    assertMatch(notes, /ignores them: auth \(use passwordSecret\)/);
    assertNotMatch(notes, /delete pod/);
  },

  async "a setting, and a user"(release) {
    await release.run("kubectl create secret generic shop --from-literal=password='a b'");
    const user = "--set users.shop.passwordSecret=shop,users.shop.rules='~shop:* +@all -@dangerous'";
    await release.rolling(() =>
      release.follow("change a setting", { "--reuse-values": `--reuse-values ${user}` })
    );
    assertMatch(await release.writer.ask("CONFIG", "GET", "notify-keyspace-events"), /\n(xE|Ex)$/);
    const asShop = (...words: string[]) =>
      release.writer.ask("--user", "shop", "-a", "a b", ...words).catch(String);
    assertEquals(await asShop("SET", "shop:a", "1"), "OK");
    for (const words of [["GET", "other"], ["FLUSHALL"]]) assertMatch(await asShop(...words), /NOPERM/);
    assertNotMatch(
      await release.run("kubectl exec kv-0 -- sh -c 'cat /proc/[0-9]*/cmdline /proc/1/environ'"),
      /a b/,
    );
  },

  async "a new password, while a pod loses its volume"(release) {
    await release.rolling(async () => {
      await release.follow("rotate the password", { NEW }, 0);
      await release.follow("rotate the password", { NEW }, 1);
      await release.follow("replace a volume");
    });
    release.writer.password = NEW;
    await release.rolling(() => release.follow("rotate the password", {}, 2));
    assertMatch(await release.writer.ask("AUTH", FIRST_PASSWORD).catch(String), /WRONGPASS/);
  },

  async "larger volumes"(release) {
    const pods = await release.fields("pods", ".metadata.uid");
    await release.rolling(() => release.follow("resize the volumes"));
    assertEquals(await release.fields("pods", ".metadata.uid"), pods);
    assertEquals(await release.fields("pvc", ".spec.resources.requests.storage"), Array(3).fill("40Gi"));
    const template = ".spec.volumeClaimTemplates[0].spec.resources.requests.storage";
    assertEquals(await release.fields("statefulset", template), ["40Gi"]);
  },

  async "the death of the primary's node"(release) {
    const { NODE, POD } = await release.primary();
    const nodes = await release.fields("pods", ".spec.nodeName");
    assertEquals(nodes.filter((name) => name === NODE).length, 1, "the node has one pod");
    await release.writer.during(async () => {
      await release.engine.docker("kill", NODE);
      await release.follow("a dead node", { NODE, POD });
      await release.settled();
    });
    await release.engine.docker("start", NODE);
    await release.run(`kubectl taint node ${NODE} node.kubernetes.io/out-of-service-`);
  },

  // It comes second, since either task may leave two pods on one node.
  async "the drain of the primary's node"(release) {
    const { NODE } = await release.primary();
    await release.rolling(async () => assertMatch(await release.follow("drain a node", { NODE }), /evicted/));
  },

  async "kubectl scale names the way, which is growth to five"(release) {
    await release.rolling(async () => {
      await release.run("kubectl scale statefulset kv --replicas=5");
      await release.logs("kv-3", /helm upgrade kv .*replicas=/);
      assertMatch(await release.follow("scale up"), /needs --force-conflicts/);
    }, 5);
  },

  async "shrinking to three"(release) {
    await release.writer.during(() =>
      release.follow("scale down", AFTER_SCALE).then(() => release.settled())
    );
  },

  async "all pods stop"(release) {
    await release.writer.during(async () => {
      await release.run("kubectl delete pod -l app.kubernetes.io/name=kv");
      const lookUp = "for i in 0 1 2; do getent hosts kv-$i.kv-peers | cut -d ' ' -f 1; done";
      await eventually("the names resolve", async () => {
        const resolved = await release.run('kubectl exec client -- sh -c "$1"', lookUp);
        return resolved.split("\n").length === 3 &&
          resolved === (await release.fields("pods", ".status.podIP")).join("\n");
      }, 1000);
      const resolvedMs = performance.now();
      await eventually("a write succeeds", () => release.writer.ask("SET", "a", "1"), 500);
      console.log(`service returned ${Math.round(performance.now() - resolvedMs)} ms after the names`);
      await release.settled();
    });
  },

  async "TLS is turned on"(release) {
    await release.rolling(() => release.follow("turn on TLS", {}, 0));
    release.writer.ca = Deno.readTextFileSync(`${release.engine.workspace}/project/certs/node/ca.crt`);
    await release.rolling(() => release.follow("turn on TLS", {}, 1));
    assertNotEquals(
      (await release.engine.attempt(`kubectl exec client -- redis-cli -e -h kv -a ${NEW} ping`)).code,
      0,
    );
    await release.assertRefused("--set tlsSecret=", /cannot turn it off/);
    await release.run("helm test kv && kubectl delete pod kv-test");
    await release.follow("rotate the password", { NEW: "third" }, 0);
    assertEquals(await release.writer.ask("AUTH", "third"), "OK");
  },

  async "shrinking to one pod, which kubectl scale does not multiply"(release) {
    await release.writer.during(() => release.follow("to one pod").then(() => release.settled(1)));
    await release.run("kubectl scale statefulset kv --replicas=2");
    await release.logs("kv-1", /has one server.*helm upgrade kv/);
    await release.run("kubectl scale statefulset kv --replicas=1");
    await release.settled(1);
  },

  async "growth from one pod"(release) {
    await release.writer.during(async () => {
      assertMatch(
        await release.follow("from one pod", AFTER_SCALE),
        /kubectl -n default delete pod kv-0/,
      );
      await release.settled();
    });
  },
};

/**
 * Installs the chart and the image of the last release, and upgrades both in place. It begins without a release.
 *
 * @param tree the sources of the last release
 */
export async function upgradeFromLastRelease(release: Release, tree: string): Promise<void> {
  await release.run(
    `kubectl create secret generic old --from-literal=password=${FIRST_PASSWORD}
    helm install kv "$1/scripts/helm" --set ${SMALL_PODS},image=${RELEASED_IMAGE},passwordSecret=old --wait`,
    tree,
  );
  const versions = () => release.run("for pod in kv-0 kv-1 kv-2; do kubectl exec $pod -- kv --version; done");
  assertStringIncludes(await versions(), ` ${LAST_RELEASE}.`);
  const claims = await release.fields("pvc", ".metadata.uid");
  await release.assertRefused(`--set image=${IMAGE}`, /set reads=confirmed/);
  await release.rolling(async () => {
    assertMatch(await release.upgrade(`--set image=${IMAGE},reads=confirmed,typo=1`), /ignores them: typo/);
    await release.run("kubectl rollout status statefulset/kv");
  });
  assert(!(await versions()).includes(` ${LAST_RELEASE}.`), "all pods run the new image");
  assertEquals(await release.fields("pvc", ".metadata.uid"), claims);
  assert((await release.fields("pods", ".spec.containers[0].lifecycle")).every((each) => each !== ""));
}
