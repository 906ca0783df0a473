/** The chart on real kubelets, through each task of the manual, while a client writes. */

import { assert } from "@std/assert";
import { needs } from "../runner/tools.ts";
import { Engine } from "./engine.ts";
import { startKubernetes } from "./kubernetes.ts";
import { Release } from "./release.ts";
import { TASKS, upgradeFromLastRelease } from "./tasks.ts";

Deno.test(
  "chart: the manual's tasks",
  needs("packed", "engine", "kubernetes", "helm", "history"),
  async (t) => {
    await using engine = await Engine.start();
    const released = await engine.buildLastRelease();
    await using _ = await startKubernetes(engine);
    const release = new Release(engine);
    await release.prepare();

    await t.step(
      "the last release is upgraded in place",
      () => upgradeFromLastRelease(new Release(engine), released),
    );
    await engine.run("helm uninstall kv && kubectl delete pvc --all");
    for (const [name, task] of Object.entries(TASKS)) {
      if (await t.step(name, () => task(release))) continue;
      const { out } = await engine.attempt(
        "kubectl get pods -o wide; kubectl logs --prefix -l app.kubernetes.io/name=kv",
      );
      assert(false, `the later tasks build on this one\n${out}`);
    }
  },
);
