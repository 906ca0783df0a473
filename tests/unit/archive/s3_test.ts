/** What S3's documents describe and MinIO does not show. The replies are scripted, and no request leaves the process. */

import { assert, assertEquals, assertMatch, assertRejects, assertThrows } from "@std/assert";
import { TestClock } from "../fixtures/clock.ts";
import { parseLocation } from "../../../core/archive/store/location.ts";
import { S3Store } from "../../../core/archive/store/s3/s3.ts";
import { AwsSettings } from "../../../core/archive/store/s3/settings.ts";
import { ColdObject, createOnce } from "../../../core/archive/store/store.ts";
import { bytesFromText, readBinary } from "../../../core/platform/bytes.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { HttpError, type HttpReply, type HttpRequest } from "../../../core/archive/store/http_client.ts";
import { systemRandom } from "../../../core/platform/system.ts";

const ENDPOINT = { AWS_ENDPOINT_URL: "https://store.invalid" };
const KEYS = { AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: "hunter2" };
const CONTENT = bytesFromText("content");

function reply(status: number, body = "", headers: Record<string, string> = {}): HttpReply {
  return { status, headers: new Headers(headers), body: bytesFromText(body) };
}

const CREATED = reply(200, "", { etag: '"1"' });

function failure(status: number, code: string, headers: Record<string, string> = {}, more = ""): HttpReply {
  return reply(status, `<Error><Code>${code}</Code><Message>No.</Message>${more}</Error>`, headers);
}

function page(keys: readonly string[], token?: string): HttpReply {
  const facts = "<LastModified>2026-03-01T14:00:00.000Z</LastModified><Size>7</Size>";
  const contents = keys.map((key) => `<Contents><Key>prod/${key}</Key>${facts}</Contents>`).join("");
  const next = token === undefined ? "" : `<NextContinuationToken>${token}</NextContinuationToken>`;
  return reply(
    200,
    `<ListBucketResult xmlns="s3"><IsTruncated>${
      next !== ""
    }</IsTruncated>${next}${contents}</ListBucketResult>`,
  );
}

class Scripted {
  readonly clock = new TestClock();
  readonly requests: HttpRequest[] = [];
  readonly store: S3Store;
  /** The last one repeats. */
  replies: (HttpReply | HttpError)[] = [CREATED];

  constructor(
    variables: Record<string, string> = { ...ENDPOINT, ...KEYS },
    readonly files: Record<string, string> = {},
    url = "s3://bucket/prod",
  ) {
    const http = (request: HttpRequest) => {
      this.requests.push(request);
      const next = this.replies.length > 1 ? this.replies.shift()! : this.replies[0]!;
      return next instanceof HttpError ? Promise.reject(next) : Promise.resolve(next);
    };
    const settings = new AwsSettings({
      variable: (name) => variables[name],
      readText: (path) => files[path],
    });
    const location = parseLocation(url);
    assert(location.kind === "s3");
    this.store = new S3Store({ clock: this.clock, random: systemRandom, http, settings }, location);
  }

  create(...replies: (HttpReply | HttpError)[]): Promise<boolean> {
    if (replies.length > 0) this.replies = replies;
    return this.store.create("log/1", CONTENT);
  }

  get last(): HttpRequest {
    return this.requests.at(-1)!;
  }

  /** The access key and the region of the last request. */
  get signer(): string {
    return /Credential=(\w+)\/\d+\/([\w-]+)/.exec(this.last.headers.get("authorization")!)!.slice(1).join(
      " ",
    );
  }
}

Deno.test("s3: a listing goes on through short and empty pages", async () => {
  const s3 = new Scripted();
  s3.replies = [page(["log/2"], "a+b/="), page([], "c&amp;d"), page(["log/3", "log/4"], "e")];
  assertEquals((await s3.store.list("log/", "log/1", 3)).map(({ name }) => name), [
    "log/2",
    "log/3",
    "log/4",
  ]);
  const asked = s3.requests.map(({ url }) =>
    ["start-after", "continuation-token", "max-keys"].map((name) => url.searchParams.get(name))
  );
  assertEquals(asked, [["prod/log/1", null, "3"], [null, "a+b/=", "2"], [null, "c&d", "2"]]);
});

Deno.test("s3: no strange reply passes for an empty store, a missing object or a success", async () => {
  const s3 = new Scripted();
  const cutOff = reply(200, readBinary(page(["log/1"]).body).slice(0, -30));
  for (
    const strange of [
      reply(200, "<html>Welcome</html>"),
      reply(404),
      cutOff,
      page(["log/2", "log/1"]),
      page([], "same"),
    ]
  ) {
    s3.replies = [strange];
    await assertRejects(() => s3.store.list("log/", "", 5), KvError);
  }
  s3.replies = [reply(404)];
  await assertRejects(() => s3.store.get("log/1"), KvError, "check AWS_ENDPOINT_URL");
  await assertRejects(() => s3.create(reply(200, "<html>Welcome</html>")), KvError, "check AWS_ENDPOINT_URL");
  await assertRejects(() => s3.create(failure(501, "NotImplemented")), KvError, "conditional writes");
});

Deno.test("s3: throttling, conflicts and lost replies are met with the same request, after growing pauses", async () => {
  const s3 = new Scripted();
  const passing = [
    failure(409, "ConditionalRequestConflict"),
    failure(500, "InternalError"),
    failure(400, "RequestTimeout"),
  ];
  assert(await s3.create(...passing, reply(429, "", { "retry-after": "7" }), CREATED));
  assert(s3.clock.monotonicMs() >= 7000);
  assertEquals(
    new Set(s3.requests.map(({ headers, body }) => `${headers.get("if-none-match")} ${readBinary(body!)}`)),
    new Set(["* content"]),
  );
  s3.replies = [new HttpError("connection reset"), failure(412, "PreconditionFailed"), reply(200, "content")];
  assert(await createOnce(s3.store, "log/1", CONTENT));
  s3.replies = [...Array.from({ length: 6 }, () => new HttpError("broken pipe")), reply(206, "c")];
  assertEquals(await s3.store.create("log/1", new Uint8Array(1 << 20)), false);

  const throttled = new Scripted();
  const error = await assertRejects(
    () => throttled.create(failure(503, "SlowDown")),
    KvError,
    "503 SlowDown",
  );
  assertEquals(error.code, "unavailable");
  assert(throttled.requests.length <= 12 && throttled.clock.monotonicMs() > 15_000);

  const denied = new Scripted();
  const refusal = await assertRejects(
    () => denied.store.delete("log/1").then(() => denied.create(failure(403, "AccessDenied"))),
    KvError,
    "s3:PutObject",
  );
  assertEquals([refusal.code, denied.requests.length], ["forbidden", 2]);
});

Deno.test("s3: it learns the bucket's region, and follows redirects only within the store", async () => {
  const s3 = new Scripted();
  await s3.create(failure(301, "PermanentRedirect", { "x-amz-bucket-region": "eu-west-1" }), CREATED);
  await s3.create();
  assertEquals([s3.signer, s3.requests.length], ["id eu-west-1", 3]);
  await s3.create(failure(400, "AuthorizationHeaderMalformed", {}, "<Region>garage</Region>"), CREATED);
  assertEquals(s3.signer, "id garage");
  await s3.create(reply(307, "", { location: "https://node2.store.invalid/bucket/prod/log/1" }), CREATED);
  assertEquals([s3.last.url.host, s3.last.body], ["node2.store.invalid", CONTENT]);
  for (const location of ["https://otherstore.invalid/a", "http://store.invalid/a"]) {
    await assertRejects(() => s3.create(reply(307, "", { location })), KvError, "follows no redirect");
    assertEquals(s3.last.url.origin, "https://store.invalid");
  }
});

Deno.test("s3: a machine with a wrong clock signs by the store's", async () => {
  const s3 = new Scripted();
  await s3.create(failure(403, "RequestTimeTooSkewed", { date: "Sun, 01 Mar 2026 14:00:00 GMT" }), CREATED);
  s3.clock.advance(5000);
  await s3.create();
  assertEquals([s3.last.headers.get("x-amz-date"), s3.requests.length], ["20260301T140005Z", 3]);
});

Deno.test("s3: the address comes from the variables or the profile, and has no default", async () => {
  const urlWith = async (variables: Record<string, string>, config = "", url?: string) => {
    const s3 = new Scripted({ ...KEYS, HOME: "/me", ...variables }, { "/me/.aws/config": config }, url);
    await s3.create();
    return s3.last.url.href.replace("/prod/log/1", "");
  };
  assertEquals(await urlWith({ AWS_REGION: "eu-west-1" }), "https://bucket.s3.eu-west-1.amazonaws.com");
  assertEquals(
    await urlWith({ AWS_DEFAULT_REGION: "cn-north-1" }, "", "s3://a.b/prod"),
    "https://s3.cn-north-1.amazonaws.com.cn/a.b",
  );
  assertEquals(
    await urlWith({ ...ENDPOINT, AWS_ENDPOINT_URL_S3: "http://s3.invalid:9000/" }),
    "http://s3.invalid:9000/bucket",
  );
  const config =
    "[default]\nregion=x\n[profile b] # mine\nendpoint_url = https://b.invalid\ns3 =\n  addressing_style = virtual\n";
  assertEquals(await urlWith({ AWS_PROFILE: "b" }, config), "https://bucket.b.invalid");
  assertThrows(() => new Scripted(KEYS), KvError, "set AWS_REGION for AWS, or AWS_ENDPOINT_URL");
  for (
    const wrong of [
      { AWS_REGION: "a.invalid/" },
      { AWS_ENDPOINT_URL: "minio:9000" },
      { AWS_ENDPOINT_URL: "https://me:hunter2@a.invalid" },
    ]
  ) {
    assert(!assertThrows(() => new Scripted(wrong), KvError).message.includes("hunter2"));
  }
});

Deno.test("s3: a file of credentials is read again, and at once if the store refuses the old ones", async () => {
  const file = (id: string) =>
    `[default]\naws_access_key_id=other\n[kv]\naws_access_key_id = ${id}\naws_secret_access_key = s\naws_session_token = t${id}\n`;
  const s3 = new Scripted({ ...ENDPOINT, AWS_PROFILE: "kv", AWS_SHARED_CREDENTIALS_FILE: "/file" });
  await assertRejects(() => s3.create(), KvError, "add the profile kv to /file");
  assertEquals(s3.requests, []);
  for (const [text, signer] of [[file("one"), "one"], ["", "one"], [file("two"), "two"]] as const) {
    s3.files["/file"] = text;
    s3.clock.advance(5000);
    await s3.create();
    assertEquals(s3.signer, `${signer} us-east-1`);
  }
  s3.files["/file"] = file("three");
  await s3.create(failure(400, "ExpiredToken"), CREATED);
  assertEquals([s3.signer, s3.last.headers.get("x-amz-security-token")], ["three us-east-1", "tthree"]);
  const expired = failure(400, "ExpiredToken", {}, "<Token-0>tthree</Token-0>");
  assert(!(await assertRejects(() => s3.create(expired), KvError, "Renew")).message.includes("tthree"));
  s3.files["/file"] = `${file("four")}role_arn = other\n`;
  s3.clock.advance(60_000);
  await assertRejects(() => s3.create(), KvError, "uses role_arn");
});

Deno.test("s3: a web identity is exchanged once, renewed in time, and outlasts an outage of STS", async () => {
  const granted = (id: string) =>
    reply(
      200,
      `<Credentials><AccessKeyId>${id}</AccessKeyId><SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>` +
        "<Expiration>2026-03-01T15:00:00Z</Expiration></Credentials>",
      { date: "Sun, 01 Mar 2026 14:00:00 GMT" },
    );
  const variables = {
    AWS_ENDPOINT_URL_STS: "https://sts.invalid",
    AWS_WEB_IDENTITY_TOKEN_FILE: "/token",
    AWS_ROLE_ARN: "arn:role/kv",
  };
  const s3 = new Scripted({ ...ENDPOINT, ...variables }, { "/token": "first\n" });
  const exchanges = () =>
    s3.requests.filter(({ url }) => url.host === "sts.invalid").map(({ body }) => readBinary(body!));
  await Promise.all([s3.create(granted("one"), CREATED), s3.create(), s3.create()]);
  assertEquals(exchanges(), [
    "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleArn=arn%3Arole%2Fkv&RoleSessionName=kv&WebIdentityToken=first",
  ]);
  s3.files["/token"] = "second";
  s3.clock.advance(31 * 60_000);
  await s3.create(failure(503, "ServiceUnavailable"), CREATED);
  assertEquals(s3.signer, "one us-east-1");
  s3.clock.advance(5000);
  await s3.create(granted("two"), CREATED);
  assertEquals(s3.signer, "two us-east-1");
  assertMatch(exchanges().at(-1)!, /=second$/);
  s3.clock.advance(61 * 60_000);
  await assertRejects(
    () => s3.create(failure(403, "AccessDenied")),
    KvError,
    "no credentials for the role arn:role/kv: 403",
  );
});

Deno.test("s3: kv may read every variable that it asks for", () => {
  const read = (path: string) => Deno.readTextFileSync(new URL(`../../../${path}`, import.meta.url));
  const allowed = new Set(read("scripts/permissions.sh").match(/AWS_\w+/g));
  const source = ["settings", "credentials"].map((name) => read(`core/archive/store/s3/${name}.ts`)).join("");
  const asked = [...source.match(/(?<=")aws_\w+(?=")/gi)!, "AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL_STS"];
  assertEquals(asked.filter((name) => !allowed.has(name.toUpperCase())), []);
});

Deno.test("s3: a profile's services section gives the endpoint, or the profile is refused", async () => {
  const hostWith = async (config: string) => {
    const scripted = new Scripted({ ...KEYS, AWS_CONFIG_FILE: "config" }, { config });
    await scripted.create();
    return scripted.requests[0]!.url.host;
  };
  const profile = "[default]\nendpoint_url = https://general.invalid\nservices = ours\n";
  const nested = (service: string) => `${service} =\n  endpoint_url = https://${service}.invalid\n`;
  assertEquals(await hostWith(`${profile}[services ours]\n${nested("s3")}${nested("sqs")}`), "s3.invalid");
  assertEquals(
    await hostWith(`${profile}${nested("sqs")}[services ours]\n${nested("sqs")}`),
    "general.invalid",
  );
  await assertRejects(
    () => hostWith(`${profile}[services other]\n${nested("s3")}`),
    KvError,
    "[services ours]",
  );
});

Deno.test("s3: tells a full store, an unfit one, cold objects and hidden deletes", async () => {
  const scripted = new Scripted();
  const { store } = scripted;
  const codes = [
    [507, "XMinioStorageFull", "disk-full"],
    [403, "QuotaExceeded", "disk-full"],
    [501, "NotImplemented", "forbidden"],
  ] as const;
  for (const [status, code, expected] of codes) {
    assertEquals((await assertRejects(() => scripted.create(failure(status, code)), KvError)).code, expected);
  }
  const listing = readBinary(page(["log/1"]).body);
  const classed = (name: string) =>
    reply(200, listing.replace("<Size>", `<StorageClass>${name}</StorageClass><Size>`));
  scripted.replies = [classed("GLACIER"), classed("GLACIER_IR"), failure(403, "InvalidObjectState")];
  assertEquals((await store.list("log/", "", 1))[0]!.isCold, true);
  assertEquals((await store.list("log/", "", 1))[0]!.isCold, undefined);
  await assertRejects(() => store.get("log/1"), ColdObject);
  scripted.replies = [reply(204, "", { "x-amz-delete-marker": "true" }), reply(204)];
  assertEquals([await store.delete("log/1"), await store.delete("log/1")], ["hidden", undefined]);
});
