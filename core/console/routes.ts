/** The console's routes: its page, the state of the cluster, and keys. None of them changes anything. */

import { ASSETS } from "./assets.ts";
import { keyDetail, keyList } from "./keys.ts";
import { overviewOf } from "./overview.ts";
import { Query } from "./query.ts";
import { type Connection, Recorder } from "./recorder.ts";
import { hostOf, whyForeign } from "./same_site.ts";
import type { HttpReply, HttpRequest } from "../../commands/monitor/listener.ts";
import type { RedisEndpoint } from "../../commands/monitor/sources.ts";
import { statusDocuments } from "../../commands/status.ts";
import type { ClusterStatus } from "../client/api.ts";
import { openClient } from "../client/open.ts";
import { known } from "../platform/assert.ts";
import type { Certificates } from "../platform/certificates.ts";
import { type ErrorCode, KvError } from "../platform/errors.ts";
import type { Address, Transport } from "../platform/ports.ts";
import { environment, stderrLog, systemClock, systemRandom } from "../platform/system.ts";
import {
  type AccountOptions,
  type Accounts,
  DEFAULT_USER,
  singleAccount,
  UserAccounts,
} from "../frontend/accounts.ts";
import type { Account } from "../frontend/command.ts";
import { createRouter } from "../router/router.ts";
import { ringToMessage } from "../ring/document.ts";
import { clientTransport } from "../rpc/client.ts";

export interface ConsoleOptions {
  /** Addresses at which the cluster can be reached. It throws while the server does not listen yet. */
  readonly cluster: () => readonly Address[];
  /** The addresses of the HTTP port and of the servers behind it. */
  readonly ownAddresses: () => readonly Address[];
  readonly redis: () => RedisEndpoint | undefined;
  readonly certificates: Certificates | undefined;
}

/** The page waits this long for an unavailable slot, and then shows the other keys. */
const KEYS_TIMEOUT_MS = 3000;
const STATUSES: { readonly [Code in ErrorCode]?: number } = {
  "invalid": 400,
  "too-large": 400,
  "forbidden": 403,
};

export class ConsoleRoutes {
  readonly #world = { clock: systemClock, random: systemRandom, log: stderrLog("error", "console") };
  readonly #recorder = new Recorder(() => this.#connect());
  /** Made when a page first asks for keys. */
  #accounts: Accounts | undefined;

  constructor(private readonly options: ConsoleOptions) {}

  /** Undefined: the path is not the console's. With TLS, the caller has checked that the token is a user's. */
  async reply(request: HttpRequest, token: string): Promise<HttpReply | undefined> {
    if (request.path.startsWith("/console/") && request.method !== "GET" && request.method !== "HEAD") {
      return { status: 405, body: "the console only reads\n", headers: { allow: "GET, HEAD" } };
    }
    try {
      const document = await this.#document(request, token);
      if (document === undefined) return ASSETS.get(request.path);
      return { status: 200, body: JSON.stringify(document), headers: { "content-type": "application/json" } };
    } catch (error) {
      if (error === NO_LOGIN) {
        return {
          status: 401,
          body: `${NO_LOGIN.message}\n`,
          headers: { "www-authenticate": 'Basic realm="kv"' },
        };
      }
      if (!(error instanceof KvError)) throw error;
      return { status: STATUSES[error.code] ?? 503, body: `${error.message}\n` };
    }
  }

  close(): void {
    this.#recorder.close();
    this.#accounts?.close();
  }

  async #document(request: HttpRequest, token: string): Promise<object | undefined> {
    const { past } = this.#recorder, query = new Query(request.search);
    switch (request.path) {
      case "/cluster.json": {
        const status = await this.#status(request, token);
        const [verdict, ...servers] = statusDocuments(status);
        return {
          ...verdict as object,
          servers,
          ring: status.ring && ringToMessage({ ...status.ring, users: [] }),
        };
      }
      case "/console/overview.json": {
        const { certificates, redis } = this.options;
        const host = hostOf(request.host)?.replace(/^\[|\]$/g, "") ?? "localhost";
        const status = await this.#status(request, token);
        return overviewOf(
          status,
          past,
          { hasTls: certificates !== undefined, redis: redis(), host },
          Date.now(),
        );
      }
      case "/console/history.json":
        // A page that opens asks for the overview at the same time, so this costs no further status.
        if (query.text("from") === "0") await this.#recorder.status();
        return past.history(query.number("from", Number.MAX_SAFE_INTEGER), Date.now());
      case "/console/keys.json":
        return await keyList(await this.#account(request, token), query);
      case "/console/key.json":
        return await keyDetail(await this.#account(request, token), query);
    }
  }

  /** A status names the keys that wait for transactions. Those are only for who may read them. */
  async #status(request: HttpRequest, token: string): Promise<ClusterStatus> {
    const status = await this.#recorder.status();
    if (status.servers.every(({ reply }) => !reply?.waiting?.named.length)) return status;
    const account = await this.#account(request, token).catch(() => undefined);
    if (account !== undefined) return account.isAdmin ? status : await account.client.status();
    const servers = status.servers.map(({ reply, ...server }) =>
      reply === undefined
        ? server
        : { ...server, reply: { ...reply, waiting: reply.waiting && { ...reply.waiting, named: [] } } }
    );
    return { ...status, servers };
  }

  async #account(request: HttpRequest, token: string): Promise<Account> {
    const { certificates, ownAddresses } = this.options;
    const reason = whyForeign(request, certificates === undefined ? ownAddresses() : undefined);
    if (reason !== undefined) throw new KvError("forbidden", reason);
    const account = await (this.#accounts ??= this.#openAccounts()).login(DEFAULT_USER, token);
    if (account === undefined) throw NO_LOGIN;
    return account;
  }

  /** As those of a Redis port: with TLS, a user's connections show that user's token, and not the server's certificate. */
  #openAccounts(): Accounts {
    const { certificates, cluster } = this.options;
    const options: AccountOptions = {
      ...this.#world,
      masters: cluster(),
      timeoutMs: KEYS_TIMEOUT_MS,
      transportOf: (token) =>
        clientTransport({ ...this.#world, certificates: certificates?.withoutIdentity(), token }),
      backendOf: createRouter,
    };
    if (certificates !== undefined) return new UserAccounts(options);
    return singleAccount(options, environment("KV_REDIS_PASSWORD") || undefined);
  }

  #connect(): Connection {
    const { certificates, cluster } = this.options;
    let transport: Transport | undefined;
    const options = { log: this.#world.log, certificates };
    const client = openClient(cluster().join(), options, (wanted) => transport = clientTransport(wanted));
    return { client, transport: known(transport, "the client's transport") };
  }
}

const NO_LOGIN = new KvError(
  "forbidden",
  "keys need a password: a user's token, or without TLS that of KV_REDIS_PASSWORD",
);
