/** The console's routes: its page, the state of the cluster, and keys. None of them changes anything. */

import { ArchiveTimelines, type OpenArchive } from "./archive_timeline.ts";
import { ASSETS } from "./assets.ts";
import { commandAccess, type Reach, type RedisEndpoint } from "./connect_lines.ts";
import { diagnosisOf } from "./diagnosis.ts";
import { healthMetrics } from "../health/metrics.ts";
import { keyDetail, keyList } from "./keys.ts";
import { largeKeys } from "./large_keys.ts";
import { overviewOf } from "./overview.ts";
import { Query } from "./query.ts";
import { type Connection, Recorder } from "./recorder.ts";
import { hostOf, whyForeign } from "./same_site.ts";
import { indexList, searchResults } from "./search.ts";
import type { HttpReply, HttpRequest } from "./http.ts";
import { statusDocuments } from "../health/status_documents.ts";
import type { ClusterStatus } from "../client/api.ts";
import { openClient } from "../client/open.ts";
import { tokenOfClient } from "../platform/password_hash.ts";
import type { Credentials } from "../cluster/credentials.ts";
import { CheckedAccounts } from "../frontend/acl/checked_accounts.ts";
import { loginWithToken } from "../frontend/acl/token_login.ts";
import { TrustedAccounts } from "../frontend/acl/trusted_accounts.ts";
import { known, looking } from "../platform/assert.ts";
import type { Certificates } from "../tls/certificates.ts";
import { type ErrorCode, KvError } from "../platform/errors.ts";
import type { Metric } from "../platform/metrics.ts";
import type { Address, Transport, World } from "../platform/ports.ts";
import type { AccountOptions, Accounts } from "../frontend/accounts.ts";
import type { Account } from "../frontend/command.ts";
import { createRouter } from "../router/router.ts";
import { ringToMessage } from "../ring/document.ts";
import { clientTransport } from "../rpc/client.ts";
import type { Token } from "../rpc/options.ts";

export interface ConsoleOptions {
  readonly world: Pick<World, "clock" | "random" | "log">;
  /** Addresses at which the cluster can be reached; none while the server is starting. */
  readonly cluster: () => readonly Address[];
  /** The addresses of the HTTP port and of the servers behind it. */
  readonly ownAddresses: () => readonly Address[];
  readonly redis: () => RedisEndpoint | undefined;
  readonly certificates: Certificates | undefined;
  readonly archive?: OpenArchive | undefined;
  /** The server's password. If it is set, it guards the keys in place of users' tokens. */
  readonly password: string | undefined;
  /** The password for requests without TLS during the transition to TLS. */
  readonly plainPassword?: string | undefined;
  /** The credentials of the process, with which the console reaches the cluster. */
  readonly credentials?: Credentials | undefined;
  /** Why the Redis port would keep out anybody who has reached this address of the machine. */
  readonly barrierAt?: ((host: string) => string | undefined) | undefined;
}

/** The page waits this long for an unavailable slot, and then shows the other keys. */
const KEYS_TIMEOUT_MS = 3000;
const STATUSES: { readonly [Code in ErrorCode]?: number } = {
  "invalid": 400,
  "too-large": 400,
  "forbidden": 403,
};

export class ConsoleRoutes {
  readonly #recorder: Recorder;
  readonly #timelines: ArchiveTimelines;
  /** The users' accounts, which are opened when a page first asks for keys. */
  #accounts: Accounts | undefined;
  /** The accounts of the requests without TLS during the transition to TLS. */
  #plainAccounts: Accounts | undefined;

  constructor(private readonly options: ConsoleOptions) {
    this.#recorder = new Recorder(options.world.clock, () => this.#connect());
    this.#timelines = new ArchiveTimelines(options.world.clock, options.archive);
  }

  /**
   * Answers a request, or returns undefined if the path is not the console's. With TLS, the caller has checked that the
   * token is a user's.
   */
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
          headers: { "www-authenticate": 'Basic realm="kv", charset="UTF-8"' },
        };
      }
      if (!(error instanceof KvError)) throw error;
      return { status: STATUSES[error.code] ?? 503, body: `${error.message}\n` };
    }
  }

  /** The health metrics of the latest status. A new status could wait for silent servers longer than a scrape does. */
  metrics(): Metric[] {
    const { latest } = this.#recorder;
    return latest === undefined ? [] : healthMetrics(latest);
  }

  close(): void {
    this.#recorder.close();
    this.#accounts?.close();
    this.#plainAccounts?.close();
  }

  async #document(request: HttpRequest, token: string): Promise<object | null | undefined> {
    const { past } = this.#recorder;
    const { clock } = this.options.world;
    const query = new Query(request.search);
    switch (request.path) {
      case "/cluster.json": {
        const status = await this.#status(request, token);
        const [verdict, ...servers] = looking(() => statusDocuments(status));
        return {
          ...verdict as object,
          servers,
          ring: status.ring &&
            ringToMessage({ ...status.ring, users: [], passwords: undefined, loginHistory: undefined }),
        };
      }
      case "/console/overview.json": {
        const status = await this.#status(request, token);
        return looking(() => overviewOf(status, past, this.#reach(request), clock.wallMs()));
      }
      case "/console/history.json":
        // A page that opens asks for the overview at the same time, so this costs no further status.
        if (query.text("from") === "0") await this.#recorder.status();
        return past.history(query.number("from", Number.MAX_SAFE_INTEGER), clock.wallMs());
      case "/console/archive.json": {
        const { servers } = await this.#recorder.status();
        return await this.#timelines.read(query, commandAccess(servers, this.#reach(request)));
      }
      case "/console/diagnosis.json":
        return await diagnosisOf(await this.#account(request, token));
      case "/console/large.json":
        return await largeKeys(await this.#account(request, token), query);
      case "/console/indexes.json":
        return await indexList(await this.#account(request, token), clock);
      case "/console/search.json":
        return await searchResults(await this.#account(request, token), clock, query);
      case "/console/keys.json":
        return await keyList(await this.#account(request, token), query);
      case "/console/key.json":
        return await keyDetail(await this.#account(request, token), query);
    }
  }

  #reach(request: HttpRequest): Reach {
    const { certificates, credentials, password, redis } = this.options;
    return {
      hasTls: certificates !== undefined,
      hasPassword: credentials?.needsLogin ?? password !== undefined,
      redis: redis(),
      host: hostOf(request.host)?.replace(/^\[|\]$/g, "") ?? "localhost",
    };
  }

  /**
   * The cluster's status as this user may see it. It names the keys that wait for transactions only to those who may
   * read them.
   */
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
    const reason = whyForeign(
      request,
      certificates === undefined || request.isPlain ? ownAddresses() : undefined,
    );
    if (reason !== undefined) throw new KvError("forbidden", reason);
    const barrier = this.options.barrierAt?.(request.localAddress);
    if (barrier !== undefined) {
      throw new KvError(
        "forbidden",
        `${barrier}, so the console shows no keys. See kv server --open-own-ports`,
      );
    }
    const accounts = request.isPlain
      ? this.#plainAccounts ??= this.#openAccounts(true)
      : this.#accounts ??= this.#openAccounts(false);
    const account = await loginWithToken(accounts, token);
    if (account === undefined) throw NO_LOGIN;
    return account;
  }

  /**
   * Opens accounts like those of a Redis port. With TLS, a user's connections show that user's token, and not the
   * server's certificate.
   *
   * @param isPlain whether they are for requests without TLS during the transition to TLS
   */
  #openAccounts(isPlain: boolean): Accounts {
    const { certificates, credentials, world, plainPassword } = this.options;
    const password = isPlain ? plainPassword : this.options.password;
    // A server without TLS cannot check users, so only accounts that check them here may call one.
    const isTrusted = isPlain || (password !== undefined && certificates?.transition?.isOpen);
    const transportOf = (token: Token) =>
      clientTransport({
        ...world,
        certificates: isTrusted ? certificates?.shared() : certificates?.withoutIdentity(),
        token,
      });
    const options: AccountOptions = {
      ...world,
      masters: this.#cluster(),
      timeoutMs: KEYS_TIMEOUT_MS,
      transportOf,
      serverTransportOf: credentials && ((user) => transportOf(credentials.tokenFor(user))),
      backendOf: createRouter,
    };
    if (certificates !== undefined && !isPlain && password === undefined) {
      return new CheckedAccounts(options);
    }
    return new TrustedAccounts(options, password);
  }

  #cluster(): readonly Address[] {
    const addresses = this.options.cluster();
    if (addresses.length === 0) throw new KvError("unavailable", "the server is still starting; try again");
    return addresses;
  }

  #connect(): Connection {
    const { certificates, credentials, password, world } = this.options;
    let transport: Transport | undefined;
    const passwordToken = tokenOfClient(password);
    const options = { log: world.log, certificates, passwordToken, serverToken: credentials?.token };
    const client = openClient(
      this.#cluster().join(),
      options,
      (wanted) => transport = clientTransport(wanted),
    );
    return { client, transport: known(transport, "the client's transport") };
  }
}

const NO_LOGIN = new KvError(
  "forbidden",
  "keys need a password: a user's token or NAME:PASSWORD, or the server's password",
);
