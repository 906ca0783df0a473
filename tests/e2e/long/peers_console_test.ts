/** The console of three machines with TLS and an archive in S3, in a browser, through a failover. */

import { assertEquals } from "@std/assert";
import { needs } from "../../runner/tools.ts";
import { Browser } from "../harness/browser.ts";
import { Minio } from "../harness/minio.ts";
import { loopbackPlaces, Peers } from "../harness/peers.ts";
import { freePort } from "../harness/ports.ts";
import { TempDirectory } from "../harness/process.ts";

Deno.test("console: three machines through a failover", needs("chromium", "minio", "zookeeper"), async () => {
  await using directory = await TempDirectory.make();
  await using minio = await Minio.start();
  await using peers = await Peers.prepare(loopbackPlaces(), {
    directory: directory.path,
    tls: true,
    flags: ["--archive", minio.url("console")],
    via: minio.via,
  });
  const port = freePort();
  for (const machine of peers.machines) machine.moreFlags = ["--http", `${machine.place.address}:${port}`];
  const primary = peers.owners(await peers.start())[0]!;
  const watched = peers.machines.find((machine) => machine !== primary)!;
  await peers.ask(watched, "SET greeting hello");
  assertEquals((await peers.kv("archive", "mark", "before")).code, 0);

  await using browser = await Browser.start();
  const headers = { authorization: `Basic ${btoa(`:${peers.password}`)}` };
  await browser.call("Network.setExtraHTTPHeaders", { headers });
  const url = `https://${watched.place.address}:${port}/`;
  await browser.open(url);
  await browser.sees("#state", /^Healthy$/);
  await browser.sees("#connect", /--tls --cacert.* sentinels: /);

  await primary.kill();
  await browser.sees("#state", /^Degraded$/);
  await browser.sees("#events", /Failover\./);
  await browser.sees("#servers", /no answer/);
  await browser.open(`${url}#/keys?key=greeting`);
  await browser.sees("#key pre", /^hello$/);
  await browser.open(`${url}#/archive`);
  await browser.sees("#moments", /mark before/);
  await browser.click("#moments tr:has(.soft) a", "");
  await browser.sees(
    "#archive-chosen",
    /with KV_TLS and KV_TOKEN set.* kv restore s3:\S+ .* --addr \S+,\S+,\S+$/,
  );

  primary.start();
  await browser.sees("#state", /^Healthy$/);
  assertEquals(browser.errors, []);
});
