/** A store in a bucket of S3, or of anything with its API and conditional writes. */

import { Bucket, type BucketRequest, type S3World } from "./bucket.ts";
import { codeOf, describeReply, elements, textOf, xmlOf } from "./xml.ts";
import type { Location } from "../location.ts";
import { ColdObject, PAGE_OBJECTS, type Store, type StoredObject } from "../store.ts";
import { KvError } from "../../../platform/errors.ts";
import { contentMd5, type HttpReply } from "../http_client.ts";

/** The advice that is added to an error, by S3's error code. */
const ADVICE: Readonly<Record<string, string>> = {
  NoSuchBucket: "Create the bucket, or correct the URL",
  InvalidAccessKeyId: "Check AWS_ACCESS_KEY_ID",
  SignatureDoesNotMatch: "Check AWS_SECRET_ACCESS_KEY",
  ExpiredToken: "Renew the credentials; kv reads a file of credentials again by itself",
  InvalidObjectState: "A lifecycle rule has moved the object to cold storage: restore it there first",
  NotImplemented: "The store must support conditional writes, with If-None-Match",
  PermanentRedirect: "Set AWS_REGION or AWS_ENDPOINT_URL to the bucket's own",
};

const NO_ENCRYPTION_HEADER = ", and the bucket's policy must not demand a header for encryption";

/** The error codes by which stores say that they have no room, beside the status 507. */
const FULL_CODES = ["QuotaExceeded", "XMinioAdminBucketQuotaExceeded"];
/** The storage classes whose objects cannot be read at once. */
const COLD_CLASSES = ["GLACIER", "DEEP_ARCHIVE"];

/** The right that each call needs, as a policy names it. */
const RIGHTS = {
  create: "s3:PutObject",
  read: "s3:GetObject",
  list: "s3:ListBucket",
  delete: "s3:DeleteObject",
};
type Action = keyof typeof RIGHTS;

/**
 * The size above which a store's early refusal of a request may be lost. A shorter request fits into the buffers of its
 * connection.
 */
const LONG_REQUEST_BYTES = 16 << 10;

export class S3Store implements Store {
  readonly url: string;
  readonly #prefix: string;
  readonly #bucket: Bucket;

  /** Makes a store without contacting the bucket. @throws KvError `invalid` if the AWS settings are wrong */
  constructor(world: S3World, { url, bucket, prefix }: Location & { kind: "s3" }) {
    this.url = url;
    this.#prefix = prefix;
    this.#bucket = new Bucket(world, bucket);
  }

  async create(name: string, content: Uint8Array): Promise<boolean> {
    const headers = {
      "if-none-match": "*",
      "content-md5": contentMd5(content),
      "content-type": "application/octet-stream",
    };
    let reply: HttpReply;
    try {
      reply = await this.#send({ method: "PUT", key: this.#prefix + name, headers, body: content });
    } catch (error) {
      // A store may refuse a long request and hang up before all of it is sent. Its reply is then lost each time.
      if (content.length > LONG_REQUEST_BYTES && await this.get(name, 1).catch(() => undefined)) return false;
      throw error;
    }
    if (reply.status === 412) return false;
    // Any web server might answer 200.
    if (reply.status === 200 && reply.headers.has("etag")) return true;
    throw this.#refusal("create", name, reply);
  }

  async get(name: string, bytesMax = Infinity): Promise<Uint8Array | undefined> {
    const headers = bytesMax === Infinity ? {} : { range: `bytes=0-${bytesMax - 1}` };
    const reply = await this.#send({ method: "GET", key: this.#prefix + name, headers });
    if (reply.status === 200 || reply.status === 206) return reply.body.subarray(0, bytesMax);
    // An empty object has no byte 0.
    if (reply.status === 416) return new Uint8Array(0);
    if (codeOf(reply) === "NoSuchKey") return undefined;
    throw this.#refusal("read", name, reply);
  }

  /**
   * Lists up to `limit` objects, over as many pages as needed. A page may be short, or even empty, and yet not be the
   * last.
   */
  async list(prefix: string, after: string, limit: number): Promise<StoredObject[]> {
    const found: StoredObject[] = [];
    let start: Record<string, string> = after === "" ? {} : { "start-after": this.#prefix + after };
    for (;;) {
      const { xml } = await this.#page(prefix, Math.min(PAGE_OBJECTS, limit - found.length), start);
      for (const entry of elements(xml, "Contents")) {
        found.push(this.#objectOf(entry, prefix, found.at(-1)?.name ?? after));
      }
      if (found.length >= limit || textOf(xml, "IsTruncated") === "false") return found.slice(0, limit);
      const token = textOf(xml, "NextContinuationToken");
      if (!token || token === start["continuation-token"]) {
        throw this.#badListing("does not say where it continues");
      }
      start = { "continuation-token": token };
    }
  }

  async delete(name: string): Promise<"hidden" | void> {
    const reply = await this.#send({ method: "DELETE", key: this.#prefix + name });
    if (reply.status >= 300 && codeOf(reply) !== "NoSuchKey") throw this.#refusal("delete", name, reply);
    if (reply.headers.get("x-amz-delete-marker") === "true") return "hidden";
  }

  async nowMs(): Promise<number> {
    const { date } = await this.#page("", 1, {});
    if (Number.isNaN(date)) throw this.#badListing("has no date");
    return date;
  }

  async #page(
    prefix: string,
    objects: number,
    start: Record<string, string>,
  ): Promise<{ xml: string; date: number }> {
    const query = { "list-type": "2", prefix: this.#prefix + prefix, "max-keys": String(objects), ...start };
    const reply = await this.#send({ method: "GET", key: "", query });
    const [xml] = elements(xmlOf(reply), "ListBucketResult");
    if (reply.status !== 200 || xml === undefined) throw this.#refusal("list", prefix, reply);
    return { xml, date: Date.parse(reply.headers.get("date") ?? "") };
  }

  #objectOf(entry: string, prefix: string, previous: string): StoredObject {
    const key = textOf(entry, "Key");
    const bytes = Number(textOf(entry, "Size"));
    const storedMs = Date.parse(textOf(entry, "LastModified") ?? "");
    if (!key?.startsWith(this.#prefix + prefix) || Number.isNaN(bytes + storedMs)) {
      throw this.#badListing("is malformed");
    }
    const name = key.slice(this.#prefix.length);
    // The head is found by the order of names.
    if (previous !== "" && name <= previous) throw this.#badListing("is not sorted by name");
    const isCold = COLD_CLASSES.includes(textOf(entry, "StorageClass") ?? "");
    return { name, bytes, storedMs, ...isCold && { isCold } };
  }

  async #send(request: BucketRequest): Promise<HttpReply> {
    try {
      return await this.#bucket.send(request);
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
      const code = error.code === "unavailable" ? "unavailable" : "forbidden";
      throw new KvError(
        code,
        `the archive ${this.url} cannot be used: ${error.message}`,
        {},
        { cause: error },
      );
    }
  }

  #refusal(action: Action, name: string, reply: HttpReply): KvError {
    const { status } = reply;
    const code = codeOf(reply);
    const isForbidden = [401, 403, 501].includes(status) || code.includes("Token");
    const isFull = status === 507 || FULL_CODES.includes(code);
    const advice = Object.hasOwn(ADVICE, code)
      ? ADVICE[code]
      : code === "AccessDenied"
      ? `The credentials need the right ${RIGHTS[action]}${action === "create" ? NO_ENCRYPTION_HEADER : ""}`
      : status >= 300 && status < 400
      ? "kv follows no redirect to another host: set AWS_ENDPOINT_URL to the store itself"
      : code === "" && status < 500
      ? "That is no reply of S3: check AWS_ENDPOINT_URL"
      : undefined;
    const problem = `cannot ${action} ${this.url}/${name}: ${this.#bucket.urlOf("").host} answers ${
      describeReply(reply)
    }`;
    const message = advice === undefined ? problem : `${problem}. ${advice}`;
    if (code === "InvalidObjectState") return new ColdObject(message);
    return new KvError(isFull ? "disk-full" : isForbidden ? "forbidden" : "unavailable", message);
  }

  #badListing(why: string): KvError {
    return new KvError("unavailable", `the archive ${this.url} cannot be used: the store's listing ${why}`);
  }
}
