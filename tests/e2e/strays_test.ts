/** Callers at the wrong port: the servers go on, and kv's own commands say what they have met. */

import { assertMatch } from "@std/assert";
import { KvProcess, pause, runKv, settles } from "./harness/process.ts";
import { bytesOf } from "./strays/bytes.ts";
import { type Ending, ENDINGS, RawConnection, sendInParts } from "./strays/connection.ts";
import { assertRunning, type Port, standaloneTarget, type Target, TARGETS } from "./strays/ports.ts";
import { GREETINGS } from "./strays/protocols.ts";
import { type Hello, helloRecord, TlsConnection } from "./strays/tls.ts";

/** More unfinished handshakes than a port runs at once, so that further ones queue. */
const STALLED_HANDSHAKES = 40;
/** Where a greeting is cut into parts: nowhere, after its first byte, and within the headers of most protocols. */
const CUTS = [[], [1], [2, 5, 9, 14, 24, 33]];
/** The handshakes of TLS clients: one without extensions, and one whose server name is no host of a URL. */
const HELLOS: readonly Hello[] = [{}, { protocols: ["h2", "http/1.1"], serverName: "xn--a" }];

async function greet(
  port: Port,
  greeting: Buffer,
  cuts: number[],
  ending: Ending,
  hello?: Hello,
): Promise<void> {
  const tcp = await RawConnection.open(port.address);
  const sender = hello === undefined ? tcp : await TlsConnection.start(tcp, hello);
  if (sender !== undefined) await sendInParts(sender, greeting, cuts, 2);
  await Promise.race([tcp.closed, pause(20)]);
  await tcp.end(ending);
}

/** Sends each greeting in each way, with this handshake or without any. */
async function greetInAllWays(port: Port, hello?: Hello): Promise<void> {
  const ways = Object.values(GREETINGS).flatMap((greeting) => CUTS.map((cuts) => ({ greeting, cuts })));
  await Promise.all(ways.map(({ greeting, cuts }, i) => {
    // Each cut meets each ending.
    const ending = ENDINGS[(i + Math.floor(i / CUTS.length)) % ENDINGS.length]!;
    return greet(port, greeting, cuts, ending, hello);
  }));
}

async function whileHandshakesQueue(port: Port, visit: () => Promise<void>): Promise<void> {
  const stalled = await Promise.all(
    Array.from({ length: STALLED_HANDSHAKES }, () => RawConnection.open(port.address)),
  );
  await Promise.all(stalled.map((tcp) => tcp.send(bytesOf(helloRecord().subarray(0, 10)))));
  await visit();
  await Promise.all(stalled.map((tcp) => tcp.end("close")));
}

async function visitInAllWays(port: Port): Promise<void> {
  await greetInAllWays(port);
  // ZooKeeper's ports admit only the machines' certificate.
  const isOfKv = port.protocols.length > 0;
  if (!port.hasTls || !isOfKv) return;
  for (const hello of HELLOS) await greetInAllWays(port, hello);
  await whileHandshakesQueue(port, async () => {
    // A queued connection is read only after the stalled ones have lost their turns.
    await Promise.all(
      Object.values(GREETINGS).flatMap((greeting) =>
        CUTS.map(async (cuts) => {
          const tcp = await RawConnection.open(port.address);
          await sendInParts(tcp, greeting, cuts, 2);
          await Promise.race([tcp.closed, pause(600)]);
          await tcp.end("close");
        })
      ),
    );
  });
}

for (const { name, options, start } of TARGETS) {
  Deno.test(`strays: each protocol at each port of ${name}`, options, async (t) => {
    await using stack = new AsyncDisposableStack();
    const target = await start(stack);
    for (const port of target.ports) {
      await t.step(port.name, () => visitInAllWays(port).finally(() => assertRunning(target)));
    }
    await target.serves();
  });
}

function addressOf({ ports }: Target, name: string): string {
  return ports.find((port) => port.name === name)!.address;
}

/** Checks what a command prints. On a busy machine, the server may not answer its first attempt in time. */
function assertSays(args: string[], wanted: RegExp): Promise<void> {
  return settles(`kv ${args.join(" ")}`, async () => {
    const { out, err } = await runKv(args);
    assertMatch(out + err, wanted);
  });
}

for (const hasTls of [false, true]) {
  Deno.test(`strays: commands ${hasTls ? "with" : "without"} TLS say which port they have met`, async () => {
    await using stack = new AsyncDisposableStack();
    const target = await standaloneTarget(stack, { hasTls });
    const tls = hasTls ? ["--tls", target.certificates] : [];
    const at = (name: string) => ["--addr", addressOf(target, name)];
    // `kv get` and `kv status` use direct streams if they can, and `kv backup` uses gRPC.
    for (const command of [["get", "key"], ["status"], ["backup", "-"]]) {
      await assertSays([...command, ...at("Redis"), ...tls], /\(that is a Redis port; try 9666\)/);
      await assertSays([...command, ...at("console"), ...tls], /that is an HTTP port.*try 9666/);
    }
    await assertSays(["status", ...at("Sentinel"), ...tls], /^(?![^]*password)[^]*a Redis port; try .*9666/);

    const otherTls = hasTls ? [] : ["--tls", target.certificates];
    const mismatch = hasTls ? /because it uses TLS: set KV_TLS/ : /the server does not use TLS/;
    await assertSays(["get", "key", ...at("gRPC"), ...otherTls], mismatch);
    const proxy = stack.use(new KvProcess(["redis", "--listen", "127.0.0.1:", ...at("gRPC"), ...otherTls]));
    await proxy.errorLine(mismatch);

    const importing = (
      name: string,
    ) => ["import", `redis://${addressOf(target, name)}`, ...at("gRPC"), ...tls];
    await assertSays(importing("gRPC"), hasTls ? /it uses TLS: write rediss:/ : /that is a gRPC port/);
    await assertSays(importing("console"), hasTls ? /it uses TLS: write rediss:/ : /that is an HTTP port/);
    await target.serves();
  });
}
