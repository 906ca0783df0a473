/** An OpenID provider on loopback, which stands for the Kubernetes cluster that signs service accounts' tokens. */

import { Buffer } from "node:buffer";
import { createHash, generateKeyPairSync, sign } from "node:crypto";

const AUDIENCE = "kv";

export class IdentityProvider implements AsyncDisposable {
  readonly #keys = generateKeyPairSync("rsa", { modulusLength: 2048 });
  readonly #server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    ({ url }) => this.#reply(url),
  );

  /** MinIO derives the name of the role from the audience. */
  readonly role = `arn:minio:iam:::role/${createHash("sha1").update(AUDIENCE).digest("base64url")}`;

  /** They make a MinIO give this provider's tokens a role that may read and write. */
  get minioVariables(): string[] {
    return [
      `MINIO_IDENTITY_OPENID_CONFIG_URL=${this.#url}/.well-known/openid-configuration`,
      `MINIO_IDENTITY_OPENID_CLIENT_ID=${AUDIENCE}`,
      "MINIO_IDENTITY_OPENID_ROLE_POLICY=readwrite",
    ];
  }

  /** A token that is valid for an hour. */
  token(): string {
    const claims = { iss: this.#url, sub: "kv", aud: AUDIENCE, exp: Math.floor(Date.now() / 1000) + 3600 };
    const parts = [{ alg: "RS256", kid: "1" }, claims].map((part) =>
      Buffer.from(JSON.stringify(part)).toString("base64url")
    );
    const signature = sign("sha256", Buffer.from(parts.join(".")), this.#keys.privateKey);
    return [...parts, signature.toString("base64url")].join(".");
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#server.shutdown();
  }

  get #url(): string {
    return `http://127.0.0.1:${this.#server.addr.port}`;
  }

  #reply(url: string): Response {
    if (!url.endsWith("/keys")) return Response.json({ issuer: this.#url, jwks_uri: `${this.#url}/keys` });
    return Response.json({
      keys: [{ ...this.#keys.publicKey.export({ format: "jwk" }), kid: "1", alg: "RS256" }],
    });
  }
}
