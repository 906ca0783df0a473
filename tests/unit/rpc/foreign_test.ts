/** kv's servers as clients of other languages see them, played by a bare gRPC client. */

import http2 from "node:http2";
import { Client, credentials, Metadata, type ServiceError, status as Status } from "@grpc/grpc-js";
import { assert, assertEquals, assertMatch, assertStrictEquals, assertStringIncludes } from "@std/assert";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { createServer, type Socket } from "node:net";
import { ExitCode } from "../../../commands/framework/command.ts";
import { type ErrorCode, KvError, messageOf, UnreachableError } from "../../../core/platform/errors.ts";
import type { Method } from "../../../core/platform/ports.ts";
import {
  asKvError,
  errorFromDetail,
  errorFromStatus,
  errorToDetail,
  errorToStatus,
  PlainStatus,
} from "../../../core/rpc/errors.ts";
import { listenAt } from "../../../core/rpc/connections.ts";
import { kv, routing, WINDOW_BYTES } from "../../../core/rpc/messages.ts";
import { health } from "../../../core/rpc/server_messages.ts";
import { Health } from "../../../core/rpc/health.ts";
import {
  type ErrorCode as WireCode,
  type Operation,
  OperationBatch,
  OperationKind,
  Outcome,
  type Reply,
  ReplyBatch,
} from "../../../proto/gen/kv/v1/kv.ts";
import { settles } from "../../e2e/harness/process.ts";
import { batch, key, newTransport, withServer } from "./fixture.ts";
import { messageWith } from "./messages.ts";

const SERVING = 1;
const NOT_SERVING = 2;
const SERVICE_UNKNOWN = 3;

const client = (address: string) => new Client(address, credentials.createInsecure());
const toBuffer = (bytes: Uint8Array) => Buffer.from(bytes);

function call<Q, A>(
  from: Client,
  { path, encodeRequest, decodeReply }: Method<Q, A>,
  request: Q,
): Promise<A> {
  return new Promise((resolve, reject) => {
    const options = { deadline: Date.now() + 60_000 };
    const encode = (request: Q) => toBuffer(encodeRequest(request));
    from.makeUnaryRequest<Q, A>(
      path,
      encode,
      decodeReply,
      request,
      new Metadata(),
      options,
      (error, reply) => {
        if (error) reject(error);
        else resolve(reply!);
      },
    );
  });
}

const failure = (promise: Promise<unknown>) => promise.then(() => undefined, (error: ServiceError) => error);

Deno.test("foreign client: codes, and the detail in its header", () =>
  withServer(async ({ address }) => {
    const foreign = client(address);
    const error = await failure(call(foreign, kv.get, key("wrong")));
    assertEquals([error?.code, error?.details], [Status.FAILED_PRECONDITION, "not here, söh"]);
    const detail = error?.metadata.get("grpc-status-details-bin")[0];
    assertStringIncludes(String(detail), "type.googleapis.com/kv.v1.ErrorDetail");
    foreign.close();
  }));

Deno.test("foreign client: a malformed request is invalid", () =>
  withServer(async ({ address, logged }) => {
    const foreign = client(address);
    const broken = { ...kv.get, encodeRequest: () => Uint8Array.of(0x0a, 0xff) };
    const error = await failure(call(foreign, broken, key("a")));
    assertEquals(error?.code, Status.INVALID_ARGUMENT);
    assertEquals(logged, []);
    foreign.close();
  }));

Deno.test("foreign client: a method with one request and many replies", () =>
  withServer(async ({ address }) => {
    const foreign = client(address);
    const { path, encodeRequest, decodeReply } = routing.watchRing;
    const request = { aboveVersion: 3 };
    const encode = (message: typeof request) => toBuffer(encodeRequest(message));
    const replies = foreign.makeServerStreamRequest(path, encode, decodeReply, request);
    let pages = 0;
    for await (const _ of replies) pages++;
    assertEquals(pages, 3);
    foreign.close();
  }));

Deno.test("foreign client: a message too large for the server is refused clearly", () =>
  withServer(async ({ address }) => {
    const foreign = client(address);
    const refusal = await failure(call(foreign, kv.get, { key: new Uint8Array(5 * 1024 * 1024) }));
    assertStringIncludes(refusal?.details ?? "", "larger than");
    assertEquals(errorFromStatus(refusal!, address).code, "too-large");
    foreign.close();
  }));

Deno.test("health: Check and Watch follow the state", async () => {
  const state = new Health();
  const server = await newTransport().listen("127.0.0.1:0", (services) => state.bind(services));
  const foreign = client(server.address);
  assertEquals((await call(foreign, health.check, { service: "" })).status, NOT_SERVING);

  const { path, encodeRequest, decodeReply } = health.watch;
  const encode = (message: { service: string }) => toBuffer(encodeRequest(message));
  const watch = foreign.makeServerStreamRequest(path, encode, decodeReply, { service: "" });
  const seen: number[] = [];
  const broken = new Promise((resolve) => watch.on("error", resolve));
  await new Promise<void>((resolve) => {
    watch.on("data", ({ status }) => {
      seen.push(status);
      if (seen.length === 3) resolve();
      else state.set(seen.length === 1);
    });
  });
  assertEquals(seen, [NOT_SERVING, SERVING, NOT_SERVING]);

  assertEquals((await failure(call(foreign, health.check, { service: "x" })))?.code, Status.NOT_FOUND);
  const other = foreign.makeServerStreamRequest(path, encode, decodeReply, { service: "x" });
  other.on("error", () => {});
  assertEquals(
    await new Promise((resolve) => other.once("data", ({ status }) => resolve(status))),
    SERVICE_UNKNOWN,
  );
  await server.close();
  await broken;
  foreign.close();
});

/** Starts the fixture as a process, with freed memory overwritten, so that its later use shows. */
async function startProcess(stderr: "inherit" | "piped" = "inherit") {
  const fixture = new URL("./fixture.ts", import.meta.url).pathname;
  const process = new Deno.Command(Deno.execPath(), {
    args: ["run", "-q", "--allow-net", "--allow-env", "--allow-sys", "--allow-read", fixture],
    env: { MALLOC_PERTURB_: "165" },
    stdout: "piped",
    stderr,
  }).spawn();
  const reader = process.stdout.pipeThrough(new TextDecoderStream()).getReader();
  const address = (await reader.read()).value?.trim() ?? "";
  return { process, reader, address };
}

Deno.test("foreign client: a GOAWAY does not crash the server", async () => {
  const { process, reader, address } = await startProcess();
  for (let round = 0; round < 3; round++) {
    const foreign = client(address);
    await Promise.all(Array.from({ length: 20 }, () => call(foreign, kv.get, key("a"))));
    foreign.close(); // sends GOAWAY
  }
  const last = client(address);
  assertEquals((await call(last, kv.get, key("b"))).value, Buffer.from("b"));
  last.close();
  process.kill("SIGKILL");
  await reader.cancel();
  assertEquals((await process.status).signal, "SIGKILL");
});

Deno.test("transport: a server that is killed breaks its streams and calls", async () => {
  const { process, reader, address } = await startProcess();
  const transport = newTransport();
  const call = transport.call(address, kv.get, key("never"), 60_000).catch((error) => error);
  const closed = await new Promise((resolve) => {
    const stream = transport.stream(address, kv.operate, {
      message: () => process.kill("SIGKILL"),
      closed: resolve,
    });
    stream.send(batch(1));
  });
  assert(closed instanceof UnreachableError);
  assert(await call instanceof UnreachableError);
  await process.status;
  await reader.cancel();
  transport.close();
});

Deno.test("transport: a bug in the handler of a stream ends the process, with advice for the operator", async () => {
  const { process, reader, address } = await startProcess("piped");
  const transport = newTransport();
  const closed = await new Promise((resolve) => {
    const stream = transport.stream(address, kv.operate, { message: () => {}, closed: resolve });
    stream.send(batch(97));
  });
  assert(closed instanceof UnreachableError);
  const { code, stderr } = await ended(process);
  assertEquals(code, ExitCode.bug);
  for (
    const part of ["this must be true, and is not: nobody sends 97", "start the server again", "fixture.ts"]
  ) {
    assertStringIncludes(stderr, part);
  }
  await reader.cancel();
  transport.close();
});

async function ended(process: Deno.ChildProcess): Promise<{ code: number; stderr: string }> {
  const stderr = await new Response(process.stderr).text();
  return { code: (await process.status).code, stderr };
}

Deno.test("foreign client: the flow control windows of streams and connections are 1 MiB", () =>
  withServer(async ({ address }) => {
    const session = http2.connect(`http://${address}`);
    const [settings] = await once(session, "remoteSettings");
    assertEquals(settings.initialWindowSize, WINDOW_BYTES);
    while (session.state.remoteWindowSize !== WINDOW_BYTES) await pinged(session);
    session.close();
    await once(session, "close");
  }));

/** Resolves when the server has answered, and so has sent everything before. */
function pinged(session: http2.ClientHttp2Session): Promise<void> {
  return new Promise((resolve, reject) => session.ping((error) => error ? reject(error) : resolve()));
}

const STATUSES: Readonly<Record<ErrorCode, Status>> = {
  "wrong-owner": Status.FAILED_PRECONDITION,
  "unavailable": Status.UNAVAILABLE,
  "unreachable": Status.UNAVAILABLE,
  "too-large": Status.INVALID_ARGUMENT,
  "invalid": Status.INVALID_ARGUMENT,
  "outcome-unknown": Status.UNKNOWN,
  "client-forgotten": Status.ABORTED,
  "disk-full": Status.RESOURCE_EXHAUSTED,
  "overloaded": Status.RESOURCE_EXHAUSTED,
  "forbidden": Status.PERMISSION_DENIED,
  "damaged": Status.DATA_LOSS,
  "refused": Status.FAILED_PRECONDITION,
  "internal": Status.INTERNAL,
};

Deno.test("rpc errors: every code comes back as it was, by status and by detail", () => {
  for (const [code, grpcCode] of Object.entries(STATUSES)) {
    const message = `text of ${code}, with ü and %`;
    const error = code === "unreachable"
      ? new UnreachableError(message)
      : new KvError(code as ErrorCode, message, { slot: 0, ringVersion: 7 });
    const status = errorToStatus(error);
    assertEquals(status.code, grpcCode);
    for (const back of [errorFromStatus(status, "y"), errorFromDetail(errorToDetail(error))]) {
      assertEquals([back.code, back.message], [error.code, message]);
      assertEquals(
        [back.fields.slot, back.fields.ringVersion],
        [error.fields.slot, error.fields.ringVersion],
      );
      assertEquals(back instanceof UnreachableError, code === "unreachable");
    }
  }
});

Deno.test("rpc errors: most statuses of grpc-js itself leave the outcome unknown", () => {
  const codeOf = (code: Status, details: string) => errorFromStatus({ code, details }, "y").code;
  for (
    const code of [
      Status.UNAVAILABLE,
      Status.DEADLINE_EXCEEDED,
      Status.CANCELLED,
      Status.INTERNAL,
      Status.UNKNOWN,
    ]
  ) {
    assertEquals(codeOf(code, "?"), "unreachable");
  }
  assertEquals(codeOf(Status.RESOURCE_EXHAUSTED, "Bandwidth exhausted"), "unreachable");
  assertEquals(codeOf(Status.RESOURCE_EXHAUSTED, "Received message larger than max"), "too-large");
  assertEquals(codeOf(Status.UNIMPLEMENTED, "?"), "refused");
});

Deno.test("rpc errors: a server of another protocol is named only while a connection to it fails", async () => {
  const server = createServer((socket) =>
    socket.on("error", () => {}).resume().end("HTTP/1.1 503 Busy\r\n\r\n")
  );
  const address = await listenAt(server, "127.0.0.1:0");
  const client = newTransport();
  const failsWith = (wanted: RegExp) =>
    settles(`${wanted}`, async () => {
      const error = await client.call(address, kv.get, key("a"), 60_000).catch((error) => error);
      assertMatch(error.message, wanted);
    });
  await failsWith(/that is an HTTP port/);
  await new Promise((resolve) => server.close(resolve));
  await failsWith(/connection refused/);
  client.close();
  const dropped = { code: Status.UNAVAILABLE, details: "Connection dropped" };
  assertEquals((errorFromStatus(dropped, address, "redis") as UnreachableError).absence, undefined);
});

Deno.test("rpc errors: a server of another protocol is still named while the next connection waits for it", async () => {
  const sockets: Socket[] = [];
  const server = createServer((socket) => {
    if (sockets.push(socket.on("error", () => {}).resume()) === 1) socket.end("-ERR unknown command\r\n");
  });
  const address = await listenAt(server, "127.0.0.1:0");
  const client = newTransport();
  const failure = () => client.call(address, kv.get, key("a"), 60_000).then(() => "", messageOf);
  try {
    assertMatch(await failure(), /that is a Redis port/);
    await settles("the second connection", () => assert(sockets[1]?.bytesRead));
    assertMatch(await failure(), /that is a Redis port|no reply within/);
    // A connection that has ended without a word replaces what the earlier one has met.
    server.on("connection", (socket) => socket.end());
    sockets[1]!.end();
    await settles(
      "a silent end",
      async () => assertMatch(await failure(), /may be the port of another service/),
    );
  } finally {
    client.close();
    for (const socket of sockets) socket.destroy();
    await new Promise((resolve) => server.close(resolve));
  }
});

Deno.test("rpc errors: a detail that cannot be read counts as none", () => {
  const packed = new Uint8Array([0x0a, 0xff]);
  const error = errorFromStatus({ code: Status.DATA_LOSS, details: "odd", packed }, "y");
  assertEquals(error.code, "unreachable");
  assertStringIncludes(error.message, "y does not answer (odd)");
});

Deno.test("rpc errors: a code of a newer release is internal", () => {
  const error = errorFromDetail({
    code: 77 as WireCode,
    message: "new",
    slot: undefined,
    ringVersion: undefined,
    clientIdAboveMs: undefined,
  });
  assertEquals([error.code, error.message], ["internal", "new"]);
});

Deno.test("rpc errors: any other exception is internal, and a plain status stays plain", () => {
  const bug = new RangeError("odd");
  assertEquals(asKvError(bug).code, "internal");
  assert(asKvError(bug).cause === bug);
  const status = errorToStatus(new PlainStatus(Status.NOT_FOUND, "no service"));
  assertEquals(status, { code: Status.NOT_FOUND, details: "no service" });
});

const directory = new URL("../../../proto/", import.meta.url).pathname;

function protoFiles(below: string): string[] {
  return [...Deno.readDirSync(directory + below)].flatMap(({ name, isDirectory }) => {
    if (isDirectory) return protoFiles(`${below}${name}/`);
    return name.endsWith(".proto") ? [below + name] : [];
  });
}

Deno.test("proto: the generated code matches the .proto files", () => {
  const hash = createHash("sha256");
  for (const file of ["buf.gen.yaml", ...protoFiles("").sort()]) {
    hash.update(`${file}\n`).update(Deno.readFileSync(directory + file));
  }
  const made = Deno.readTextFileSync(`${directory}gen/sources.sha256`).trim();
  assertEquals(made, hash.digest("hex"), "proto/gen is stale: run deno task proto");
});

Deno.test("proto: the slow parts of the generated code are replaced", () => {
  for (const file of ["kv", "ring", "cluster"]) {
    const text = Deno.readTextFileSync(`${directory}gen/kv/v1/${file}.ts`);
    assertEquals(text.includes("reader.uint64() as Long"), false, file);
    assertEquals(text.includes("new Uint8Array(0)"), false, file);
  }
});

Deno.test("proto: batches come back as they were, defaults included", () => {
  const put: Operation = {
    id: 7,
    kind: OperationKind.PUT,
    key: Uint8Array.of(0, 255),
    value: Uint8Array.of(1),
    condition: { kind: { $case: "version", version: 2 ** 40 } },
    sequence: 2 ** 41,
    retry: true,
    timeLeftMs: 2 ** 30,
    ttlMs: 2 ** 42,
    isLock: true,
    db: 300,
    session: new Uint8Array(16).fill(7),
  };
  const get: Operation = {
    ...put,
    kind: OperationKind.GET,
    value: new Uint8Array(),
    condition: undefined,
    sequence: 0,
  };
  const batch = { operations: [put, get], clientId: new Uint8Array(16).fill(9), lowestUnfinished: 3 };
  const bytes = new Uint8Array(OperationBatch.encode(batch).finish());
  assertEquals(OperationBatch.decode(bytes), batch);
  const reply: Reply = {
    id: 0,
    outcome: Outcome.CONDITION_FAILED,
    found: false,
    value: new Uint8Array(),
    version: Number.MAX_SAFE_INTEGER,
    epoch: 1,
    error: {
      code: 1,
      message: "no",
      slot: 0,
      ringVersion: undefined,
      clientIdAboveMs: undefined,
      reason: undefined,
      isNotActiveMaster: undefined,
    },
    ttlMs: 1,
  };
  const replies = { replies: [reply], nodeId: "n" };
  assertEquals(ReplyBatch.decode(new Uint8Array(ReplyBatch.encode(replies).finish())), replies);
});

Deno.test("proto: decoded bytes are plain arrays, so that slice() copies", () => {
  const batch = OperationBatch.encode(messageWith(OperationBatch, { clientId: Uint8Array.of(1, 2) }))
    .finish();
  const bytes = new Uint8Array(batch);
  const { clientId } = OperationBatch.decode(bytes);
  assertStrictEquals(Object.getPrototypeOf(clientId), Uint8Array.prototype);
  const copy = clientId.slice();
  bytes.fill(0);
  assertEquals(copy, Uint8Array.of(1, 2));
});
