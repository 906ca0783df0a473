/** A front end without a port, which runs Redis commands for one native client, with that client's login. */

import type { Accounts } from "./accounts.ts";
import { OpenAccount } from "./acl/open_account.ts";
import { FrontEnd } from "./front_end.ts";
import { OPEN_DEFAULT } from "../acl/rules.ts";
import { closedError } from "../client/abort.ts";
import type { Client, ClientOptions } from "../client/api.ts";
import type { Args } from "../keyspace/protocol/args.ts";
import {
  CommandError,
  type Decoded,
  decodeReply,
  encodeReply,
  replyTextOf,
} from "../keyspace/protocol/reply.ts";
import { KvError } from "../platform/errors.ts";
import type { ByteReceiver, ByteStream, Sockets } from "../platform/sockets.ts";
import { membersOf } from "../ring/ring.ts";
import { KeyspaceEvents } from "../router/pubsub/keyspace_events.ts";
import { createRouter } from "../router/router.ts";
import { routing } from "../rpc/messages.ts";
import type { User } from "../../proto/gen/kv/v1/ring.ts";

/** A reply of RESP2, with binary strings and exact integers. */
export type ExactReply = Decoded<CommandError | bigint>;

const ADDRESS = "127.0.0.1:0";
const IDENTIFY_MS = 2000;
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
export function runRedisCommand(client: Client, db: number, args: Args): Promise<ExactReply> {
  const frontEnd = frontEnds.get(client) ?? client.attach((options) => new EmbeddedFrontEnd(client, options));
  frontEnds.set(client, frontEnd);
  return frontEnd.run(db, args);
}

class EmbeddedFrontEnd {
  readonly #account: OpenAccount;
  readonly #started: Promise<FrontEnd>;
  readonly #pipes = new Set<Pipe>();
  #isClosed = false;

  constructor(private readonly client: Client, private readonly options: ClientOptions) {
    const { closed: _, transport, ...ports } = options;
    const borrowed = {
      listen: transport.listen.bind(transport),
      call: transport.call.bind(transport),
      stream: transport.stream.bind(transport),
      close() {},
    };
    const keyspaceEvents = new KeyspaceEvents();
    const access = { ...ports, transportOf: () => borrowed, backendOf: createRouter };
    this.#account = new OpenAccount(OPEN_DEFAULT, borrowed, access);
    const accounts = onlyAccount(this.#account);
    const port = { sockets: NO_SOCKETS, address: ADDRESS, asksOthers: true };
    this.#started = FrontEnd.start({ ...ports, ...port, accounts, keyspaceEvents });
  }

  async run(db: number, args: Args): Promise<ExactReply> {
    const frontEnd = await this.#started;
    this.#account.adopt(await this.#user());
    if (this.#isClosed) throw closedError();
    const pipe = new Pipe(frontEnd);
    this.#pipes.add(pipe);
    try {
      const selected = db === 0 ? undefined : await pipe.ask(["select", `${db}`]);
      return selected instanceof CommandError ? selected : await pipe.ask(args);
    } finally {
      this.#pipes.delete(pipe);
      pipe.destroy();
    }
  }

  close(): void {
    this.#isClosed = true;
    for (const pipe of this.#pipes) pipe.destroy();
    this.#account.close();
    void this.#started.then((frontEnd) => frontEnd.stop());
  }

  /** Asks a server for the client's present rights. It names none for an admin, or if it has no users. */
  async #user(): Promise<User> {
    const { masters, transport } = this.options;
    const nodes = membersOf(await this.client.ring()).map(({ address }) => address);
    const ask = (address: string) =>
      transport.call(address, routing.identify, { knowsAcl: true }, IDENTIFY_MS);
    const identity = await Promise.any(masters.map(ask)).catch(() => Promise.any(nodes.map(ask)))
      .catch(({ errors: [first] }: AggregateError) => Promise.reject(first ?? closedError()));
    return identity.rights ?? OPEN_DEFAULT;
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

/** A connection to a front end, in memory. */
class Pipe implements ByteStream {
  readonly local = ADDRESS;
  readonly remote = ADDRESS;
  readonly unsentBytes = 0;
  readonly #receiver: ByteReceiver;
  #output: Uint8Array[] = [];
  #isClosed = false;
  #wake = () => {};

  constructor(frontEnd: FrontEnd) {
    this.#receiver = frontEnd.accept(this);
  }

  /** Sends a command, and resolves with its reply. */
  async ask(args: Args): Promise<ExactReply> {
    this.#output = [];
    if (!this.#isClosed) this.#receiver.data(encodeReply(args, 2));
    for (;;) {
      const text = replyTextOf(Buffer.concat(this.#output));
      const decoded = decodeReply<CommandError | bigint>(text, (error) => new CommandError(error), 0, BigInt);
      if (decoded !== undefined) return decoded[0];
      if (this.#isClosed) throw new KvError("outcome-unknown", "the command may or may not have run");
      await new Promise<void>((resolve) => this.#wake = resolve);
    }
  }

  write(bytes: Uint8Array): boolean {
    this.#output.push(bytes);
    this.#wake();
    return true;
  }

  // No input follows a command before its reply, so there is none to hold back.
  pause(): void {}
  resume(): void {}

  end(): void {
    this.destroy();
  }

  destroy(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#wake();
    void Promise.resolve().then(() => this.#receiver.closed(undefined));
  }
}
