/** A front end without a port, which runs Redis commands for one native client, with that client's login and under the rules of the servers' ports. */

import type { Accounts } from "./accounts.ts";
import { OpenAccount } from "./acl/open_account.ts";
import { FrontEnd } from "./front_end.ts";
import { type ExactReply, Pipe, PIPE_ADDRESS } from "./pipe.ts";
import { type JointRules, jointRules } from "./port_rules.ts";
import { defaultUserOf } from "../acl/passwords.ts";
import { Acl, OPEN_DEFAULT } from "../acl/rules.ts";
import { closedError } from "../client/abort.ts";
import type { Client, ClientOptions } from "../client/api.ts";
import { checkLevel } from "../client/level.ts";
import type { Args } from "../keyspace/protocol/args.ts";
import { CommandError } from "../keyspace/protocol/reply.ts";
import { AUDIT } from "../platform/audit.ts";
import { KvError } from "../platform/errors.ts";
import { DEFAULT_USER } from "../platform/password.ts";
import type { Log, Transport } from "../platform/ports.ts";
import type { Sockets } from "../platform/sockets.ts";
import { membersOf, type Ring } from "../ring/ring.ts";
import { KeyspaceEvents } from "../router/pubsub/keyspace_events.ts";
import { createRouter } from "../router/router.ts";
import { databases, routing } from "../rpc/messages.ts";
import type { LoggedChange } from "../../proto/gen/kv/v1/databases.ts";
import type { User } from "../../proto/gen/kv/v1/ring.ts";

/** How long a server may take to tell the client's rights, or its rules. */
const ASK_MS = 2000;
/** A command that CLIENT PAUSE may be holding asks this often whether the pause has ended. */
const PAUSE_POLL_MS = 100;
const NO_SOCKETS: Sockets = {
  listen: (address) => Promise.resolve({ address, close: () => Promise.resolve() }),
  connect() {
    throw new KvError("refused", "an embedded front end has no sockets");
  },
};

/** The front end of each client, so that the commands of a shell share its connections and scripts. */
const frontEnds = new WeakMap<Client, EmbeddedFrontEnd>();

/**
 * Runs one command in a database, on a connection of its own. Resolves with the reply, which may be an error. Rejects
 * with "outcome-unknown" if the client is closed while the command runs.
 */
export async function runRedisCommand(client: Client, db: number, args: Args): Promise<ExactReply> {
  const ring = await client.ring();
  checkLevel(ring, "call");
  const frontEnd = frontEnds.get(client) ??
    client.attach((options) => new EmbeddedFrontEnd(client, options, transportFor(options, ring)));
  frontEnds.set(client, frontEnd);
  return await frontEnd.run(db, args);
}

/**
 * Returns a transport with the rights that the client's login would have at a Redis port. The server's password has all
 * rights at the gRPC port, but there it logs in as the user `default`.
 */
function transportFor({ transport, openAsDefaultUser }: ClientOptions, ring: Ring): Transport {
  const { isOn, takesAnyPassword } = new Acl(defaultUserOf(ring));
  if (openAsDefaultUser !== undefined && isOn && !takesAnyPassword) return openAsDefaultUser();
  return {
    listen: transport.listen.bind(transport),
    call: transport.call.bind(transport),
    stream: transport.stream.bind(transport),
    // It stays the client's.
    close() {},
  };
}

class EmbeddedFrontEnd {
  readonly #account: OpenAccount;
  readonly #started: Promise<FrontEnd>;
  readonly #pipes = new Set<Pipe>();
  /** The lines of the audit log that no node has got yet. */
  readonly #changes: LoggedChange[] = [];
  #isClosed = false;

  /** Starts the front end, which takes ownership of `transport`. */
  constructor(
    private readonly client: Client,
    private readonly options: ClientOptions,
    private readonly transport: Transport,
  ) {
    const { closed: _, ...ports } = options;
    const keyspaceEvents = new KeyspaceEvents();
    const access = { ...ports, transportOf: () => transport, backendOf: createRouter };
    this.#account = new OpenAccount(OPEN_DEFAULT, transport, access);
    const accounts = onlyAccount(this.#account);
    const port = { sockets: NO_SOCKETS, address: PIPE_ADDRESS, asksOthers: true };
    this.#started = FrontEnd.start({ ...ports, ...port, log: this.#log, accounts, keyspaceEvents });
  }

  /** Keeps the audit lines for a node, and drops warnings: the servers have logged those about their parameters. */
  readonly #log: Log = (level, message, fields) => {
    if (message === AUDIT) {
      this.#changes.push({ change: `${fields?.["change"]}`, isUncertain: fields?.["outcome"] !== undefined });
    } else if (level !== "warn") this.options.log(level, message, fields);
  };

  async run(db: number, args: Args): Promise<ExactReply> {
    const frontEnd = await this.#started;
    const [user, rules] = await Promise.all([this.#user(), this.#rules()]);
    if (this.#isClosed) throw closedError();
    const lines = db === 0 ? [args] : [["select", `${db}`], args];
    const renamed = lines.map(([name]) => name!.toLowerCase()).find((name) =>
      rules.renames?.sent.includes(name)
    );
    if (renamed !== undefined) {
      const what = `${renamed.toUpperCase()} is renamed or turned off by a server's rename-command`;
      throw new KvError("forbidden", `${what}: only a Redis client can use a new name`);
    }
    this.#account.adopt(user);
    frontEnd.obey(rules);
    const pipe = new Pipe(frontEnd);
    this.#pipes.add(pipe);
    try {
      void this.#followPause(frontEnd, pipe);
      const selected = db === 0 ? undefined : await pipe.ask(["select", `${db}`]);
      return selected instanceof CommandError ? selected : await pipe.ask(args);
    } finally {
      this.#pipes.delete(pipe);
      pipe.destroy();
      await this.#logChanges();
    }
  }

  close(): void {
    this.#isClosed = true;
    for (const pipe of this.#pipes) pipe.destroy();
    this.#account.close();
    void this.#started.then((frontEnd) => frontEnd.stop());
  }

  /** Has the first node that answers write the pending lines of the audit log. It never rejects. */
  async #logChanges(): Promise<void> {
    for (const change of this.#changes.splice(0)) {
      const send = (address: string) => this.transport.call(address, databases.logChange, change, ASK_MS);
      let isLogged = false;
      for (const address of await this.#nodes().catch(() => [])) {
        isLogged ||= await send(address).then(() => true, () => false);
      }
      if (!isLogged) {
        this.options.log("warn", "no server has this change in its audit log", { change: change.change });
      }
    }
  }

  async #nodes(): Promise<string[]> {
    return membersOf(await this.client.ring()).map(({ address }) => address);
  }

  /** While the servers' pause may hold the pipe's command, keeps asking for its end. It never rejects. */
  async #followPause(frontEnd: FrontEnd, pipe: Pipe): Promise<void> {
    while (frontEnd.paused !== "none") {
      await this.options.clock.sleep(PAUSE_POLL_MS);
      if (!this.#pipes.has(pipe)) return;
      // Without an answer the pause goes on.
      await this.#rules().then((rules) => frontEnd.obey(rules), () => {});
    }
  }

  /** Asks all nodes for the rules of their Redis ports. Rejects if none answers. */
  async #rules(): Promise<JointRules> {
    const nodes = await this.#nodes();
    const replies = await Promise.allSettled(
      nodes.map((address) => this.transport.call(address, databases.getPortRules, {}, ASK_MS)),
    );
    const rules = replies.flatMap((each) => each.status === "fulfilled" ? [each.value] : []);
    if (rules.length > 0) return jointRules(rules);
    const cause: unknown = replies.find((each) => each.status === "rejected")?.reason;
    throw cause instanceof KvError
      ? cause
      : new KvError("unavailable", "no data node answers: see kv status");
  }

  /** Asks a server for the client's present rights. It names none for an admin, or if it has no users. */
  async #user(): Promise<User> {
    const { transport, options: { masters } } = this;
    const nodes = await this.#nodes();
    const ask = (address: string) => transport.call(address, routing.identify, { knowsAcl: true }, ASK_MS);
    const identity = await Promise.any(masters.map(ask)).catch(() => Promise.any(nodes.map(ask)))
      .catch(({ errors: [first] }: AggregateError) => Promise.reject(first ?? closedError()));
    const user = identity.rights ?? OPEN_DEFAULT;
    // Servers leave out the name of the default user.
    return { ...user, name: user.name || DEFAULT_USER };
  }
}

/** The accounts of a front end at which nobody can log in, and every connection has this account. */
function onlyAccount(account: OpenAccount): Accounts {
  return {
    anonymous: account,
    needsLogin: false,
    login: () => Promise.resolve(undefined),
    users: () => Promise.resolve([account.rights.user]),
    usersIn: () => [account.rights.user],
    refresh: () => Promise.resolve(),
    ring: () => account.client.ring(),
    onRevoked: () => () => {},
    onChange: () => () => {},
    // The account ends with its client, which waits for no write.
    isWriting: () => false,
    close() {},
  };
}
