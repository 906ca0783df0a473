/** A new cluster that loads an archive: what it is founded with, and whom it serves meanwhile. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { Written } from "./written.ts";
import { logName } from "../../../core/archive/format/names.ts";
import { isInUse, loadingOf, momentToLoad } from "../../../core/archive/restore/founding.ts";
import { createClient } from "../../../core/client/client.ts";
import { RingAccess } from "../../../core/cluster/access.ts";
import { RingKeeper } from "../../../core/cluster/rings.ts";
import { healthOf } from "../../../core/health/health.ts";
import { errorText } from "../../../core/frontend/errors.ts";
import { defaultConfig } from "../../../core/platform/config.ts";
import { KvError, reasonOf } from "../../../core/platform/errors.ts";
import { ringFromJson, ringToJson } from "../../../core/ring/document.ts";
import { withLoader } from "../../../core/ring/loading.ts";
import { clusterSettingsOf, createRing, type Ring } from "../../../core/ring/ring.ts";
import { RedisCalls, ReplyError } from "../../../core/router/calls.ts";
import { Scene } from "../../sim/archive/scene.ts";
import { SimTransport } from "../../sim/world/transport.ts";

const FIRST_RING: Ring = {
  ...createRing(clusterSettingsOf(defaultConfig()), "new", "master:1", "nonce"),
  loading: { source: "s3://bucket/prod", cut: 7, cutHash: "hash", loader: "" },
};
const KEY_CALLS = ["KV/Get", "KV/Operate", "KV/Watch", "Redis/Run", "Databases/Fill", "Databases/Hold"];

Deno.test("loading: only the ring's loader reaches keys, and a former one never again", () => {
  const rings = new RingKeeper();
  const access = new RingAccess(rings);
  let rechecks = 0;
  access.onChange(() => rechecks++);
  const admits = (loader: string | undefined, call: string) => {
    try {
      return !!access.admit({ isMember: true, user: undefined, token: undefined, loader }, `/kv.v1.${call}`);
    } catch (error) {
      if (error instanceof KvError) return false;
      throw error;
    }
  };
  const served = () =>
    [undefined, "first", "second"].filter((who) => KEY_CALLS.some((call) => admits(who, call)));
  let ring = ringFromJson(ringToJson(FIRST_RING));
  const change = (replaces: string, loader?: string) => {
    const before = rechecks;
    ring = { ...withLoader(ring, { replaces, loader }) as Ring, version: ring.version + 1 };
    rings.offer(ring);
    assert(rechecks > before, "open streams are checked again");
  };
  rings.offer(ring);
  assertEquals([served(), admits(undefined, "Routing/Status")], [[], true]);
  change("", "first");
  assertEquals(served(), ["first"]);
  change("first", "second");
  assertEquals(served(), ["second"]);
  for (const loader of [undefined, "third"]) {
    assertEquals(reasonOf(withLoader(ring, { replaces: "first", loader })), "other-loader");
  }
  change("second");
  assertEquals(served(), [undefined]);
  assertEquals(reasonOf(withLoader(ring, { replaces: "", loader: "late" })), "other-loader");
});

async function loadingScene(): Promise<Scene> {
  const scene = new Scene({ nodes: 1 });
  const { production, config } = scene;
  const blank = createRing(clusterSettingsOf(config), "new", "master:1", "nonce", config);
  await production.start({ disks: [], ring: ringToJson({ ...blank, loading: FIRST_RING.loading }) });
  return scene;
}

Deno.test("loading: a separate front end replies LOADING, and no longer once the load has ended", async () => {
  const scene = await loadingScene();
  const { network, user, ring } = scene.production;
  // The simulation checks a caller only if its transport names one.
  const transport = new SimTransport(network, user.process!, {
    isMember: true,
    user: undefined,
    token: undefined,
  });
  const client = createClient({ ...user.world!, transport, masters: [ring!.writer] });
  const call = new RedisCalls(client).callIn(0);
  for (const words of [["SET", "a", "1"], ["GET", "a"], ["BLPOP", "list", "0"]]) {
    const { kind, code } = await assertRejects(() => scene.finish(call(...words)), ReplyError);
    assertEquals([kind, code], ["LOADING", "unavailable"]);
  }
  const error = await assertRejects(() =>
    scene.finish(client.databases.sizes({ estimate: false, flush: false }))
  );
  assertEquals(errorText(error, () => {}).split(" ")[0], "LOADING");
  await scene.finish(client.admin.setLoader({ replaces: "" }));
  await scene.pass(1000);
  assertEquals(await scene.finish(call("EXISTS", "a")), 0);
});

Deno.test("loading: a cluster archives nothing until the load has ended", async () => {
  const scene = await loadingScene();
  const { production, production: { client }, bucket } = scene;
  await scene.pass(15_000);
  assertEquals(
    [bucket.headers.size, production.status?.trouble],
    [0, "it waits until the cluster has loaded its data"],
  );
  await scene.finish(client.admin.setLoader({ replaces: "" }));
  await scene.finish(client.put("a", "1"));
  assertEquals((await scene.mark()).moment!.keys, 1);
});

Deno.test("loading: the status names it", () => {
  const { state, problems } = healthOf(FIRST_RING, []);
  assertEquals(state, "unavailable");
  assert(problems.some(({ what }) => what.includes("is loading cut 7 of s3://bucket/prod")));
});

Deno.test("loading: every loader loads the cut of the first ring, from the same archive", async () => {
  const written = new Written();
  await written.round({ a: "1" });
  const loading = await loadingOf(written.archive, { kind: "latest" });
  await written.round({ a: "2" });
  assertEquals((await momentToLoad(await written.catalog(), loading)).cut, 1);
  const other = new Written();
  await other.round({ b: "1" });
  await assertRejects(async () => momentToLoad(await other.catalog(), loading), KvError, "is not the one");
});

Deno.test("founding: an empty source or one with a hole is refused, and an error is no empty archive", async () => {
  const written = new Written();
  assertEquals(await isInUse(written.archive), false);
  await assertRejects(() => loadingOf(written.archive, { kind: "latest" }), KvError, "there is no archive");
  for (let i = 0; i < 3; i++) await written.round({ a: `${i}` });
  assertEquals(await isInUse(written.archive), true);
  await written.store.delete(logName(2));
  await assertRejects(() => loadingOf(written.archive, { kind: "latest" }), KvError, "is missing");
  written.store.list = () => Promise.reject(new KvError("unavailable", "the store is down"));
  await assertRejects(() => isInUse(written.archive), KvError, "known to be empty: the store is down");
});
