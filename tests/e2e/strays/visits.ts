/** The random callers of the fuzzer. A seed decides all that one sends, and in which parts. */

import type { SeededRandom } from "../../sim/world/random.ts";
import { pause } from "../harness/process.ts";
import { bytesOf, damaged, withChangedByte } from "./bytes.ts";
import { ENDINGS, RawConnection, sendInParts } from "./connection.ts";
import type { Port } from "./ports.ts";
import { GREETINGS, RANDOM_INPUT } from "./protocols.ts";
import { type Hello, helloRecord, type Identity, plainRecord, RECORD, TlsConnection } from "./tls.ts";

/** Among them are names that TLS allows, and a URL does not. */
const SERVER_NAMES = [
  "node.kv",
  "localhost",
  "xn--a",
  "a.0x1",
  "_",
  "a.",
  "127.0.0.1",
  "[",
  "",
  "x".repeat(300),
];
const ALPN_LISTS = [["h2"], ["h2"], ["h2", "http/1.1"], ["http/1.1"], ["\xff"], []];
/** A server that has not answered a ClientHello after this time takes it for the start of another message. */
const HELLO_MS = 2000;

/** Connects to the port, sends something, and leaves. Mostly it speaks the port's protocol, to get far into the server. */
export async function randomVisit(port: Port, identity: Identity, random: SeededRandom): Promise<void> {
  const tcp = await RawConnection.open(port.address);
  if (random.chance(0.1)) await pause(random.below(10));
  const input = randomInput(port, random);
  const usesTls = random.chance(port.hasTls ? 0.85 : 0.03);
  const bytes = usesTls ? await insideTls(tcp, input, identity, random) : input;
  const cuts = Array.from({ length: random.pick([0, 0, 1, 3, 20]) }, () => random.below(bytes.length));
  await sendInParts(tcp, bytes, cuts, random.pick([0, 1, 3]));
  if (random.chance(0.7)) await Promise.race([tcp.closed, pause(random.pick([0, 2, 10, 50]))]);
  await tcp.end(random.pick(ENDINGS));
}

function randomInput({ protocols }: Port, random: SeededRandom): Buffer {
  const ofAnother = () =>
    random.pick([
      () => random.pick(Object.values(GREETINGS)),
      () => random.pick(Object.values(RANDOM_INPUT))(random),
      () => helloRecord(randomHello(random)),
      () => bytesOf(random.bytes(random.below(2000))),
    ])();
  const isOwn = protocols.length > 0 && random.chance(0.8);
  const input = isOwn ? RANDOM_INPUT[random.pick(protocols)](random) : ofAnother();
  if (random.chance(0.1)) return bytesOf(input, ofAnother());
  return random.chance(0.25) ? damaged(input, random) : input;
}

/** Begins a handshake. Returns its last flight, and the input in records, among which may be others. */
async function insideTls(
  tcp: RawConnection,
  input: Buffer,
  own: Identity,
  random: SeededRandom,
): Promise<Buffer> {
  const timer = setTimeout(() => tcp.end("close"), HELLO_MS);
  const tls = await TlsConnection.start(tcp, randomHello(random), randomIdentity(own, random));
  clearTimeout(timer);
  if (tls === undefined) return input;
  const others = [
    () => tls.records(RECORD.alert, bytesOf(1, 0)),
    () => tls.records(RECORD.alert, bytesOf(random.below(3), random.below(120))),
    () => tls.records(RECORD.handshake, helloRecord().subarray(5)),
    () => tls.records(random.below(30), random.bytes(random.below(30))),
    () => tls.keyUpdate(),
    () => plainRecord(random.pick(Object.values(RECORD)), random.bytes(random.below(30))),
    () => random.pick(Object.values(GREETINGS)),
  ];
  const cut = random.below(input.length + 1);
  const records = [tls.records(RECORD.data, input.subarray(0, cut))];
  if (random.chance(0.15)) records.push(random.pick(others)());
  records.push(tls.records(RECORD.data, input.subarray(cut)));
  if (random.chance(0.3)) records.push(random.pick(others)());
  return random.chance(0.05) ? damaged(bytesOf(...records), random) : bytesOf(...records);
}

function randomHello(random: SeededRandom): Hello {
  return {
    serverName: random.chance(0.3) ? random.pick(SERVER_NAMES) : undefined,
    protocols: random.chance(0.5) ? random.pick(ALPN_LISTS) : undefined,
  };
}

/** No certificate, a valid one, or a chain with a damaged one. */
function randomIdentity(own: Identity, random: SeededRandom): Identity | undefined {
  const leaf = own.chain[0]!;
  const chain = random.pick([
    () => undefined,
    () => own.chain,
    () => [withChangedByte(leaf, random)],
    () => [withChangedByte(withChangedByte(leaf, random), random)],
    () => [damaged(leaf, random)],
    () => [leaf, withChangedByte(leaf, random)],
    () => Array.from({ length: 30 }, () => leaf),
  ])();
  return chain && { chain, key: own.key };
}
