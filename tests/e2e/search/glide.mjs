// Searches with Valkey GLIDE and its default options. The arguments are the host, port, password and mode.

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import process from "node:process";
import { Batch, GlideClient, GlideClusterClient, GlideFt, GlideJson } from "@valkey/valkey-glide";

const [host, port, password, mode] = process.argv.slice(2);
const client = await (mode === "cluster" ? GlideClusterClient : GlideClient).createClient({
  addresses: [{ host, port: Number(port) }],
  credentials: { password },
  requestTimeout: 60_000,
  advancedConfiguration: { connectionTimeout: 60_000 },
});
const objectOf = (record) => Object.fromEntries(record.map(({ key, value }) => [key, value]));

await assert.rejects(GlideFt.info(client, "glide"), /index/);
await GlideFt.create(client, "glide", [
  { type: "TAG", name: "$.kind", alias: "kind" },
  {
    type: "VECTOR",
    name: "vector",
    attributes: { algorithm: "HNSW", dimensions: 2, distanceMetric: "L2", type: "FLOAT32" },
  },
], { dataType: "JSON", prefixes: ["glide:"] });
for (const [i, kind] of [..."abaa"].entries()) {
  await GlideJson.set(client, `glide:${i}`, "$", JSON.stringify({ kind, vector: [i, 0] }));
}

const [total, hits] = await GlideFt.search(client, "glide", "(@kind:{a} | @kind:{b})=>[KNN 3 @vector $q]", {
  params: [{ key: "q", value: Buffer.from(Float32Array.of(3, 0).buffer) }],
  returnFields: [{ fieldIdentifier: "__vector_score", alias: "score" }],
});
assert.equal(total, 3);
assert.deepEqual(hits.map(({ key, value }) => `${key} ${objectOf(value).__vector_score}`), [
  "glide:3 0",
  "glide:2 1",
  "glide:1 4",
]);
assert.equal((await GlideFt.search(client, "glide", "@kind:{none}"))[0], 0);

const groups = await GlideFt.aggregate(client, "glide", "*", {
  clauses: [
    { type: "GROUPBY", properties: ["@kind"], reducers: [{ function: "COUNT", args: [], name: "n" }] },
    { type: "SORTBY", properties: [{ property: "@kind", order: "ASC" }] },
  ],
});
assert.deepEqual(groups.map(objectOf), [{ kind: "a", n: "3" }, { kind: "b", n: "1" }]);
assert.equal((await GlideFt.info(client, "glide")).num_docs, 4);
assert((await GlideFt.list(client)).includes("glide"));
if (mode !== "cluster") {
  const [[count]] = await client.exec(
    new Batch(true).customCommand(["FT.SEARCH", "glide", "@kind:{a}"]),
    true,
  );
  assert.equal(count, 3);
}
await GlideFt.dropindex(client, "glide");
client.close();
