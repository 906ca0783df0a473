/** A caller without a login floods each port, and never reads. The server must not keep what it cannot use. */

import { assert } from "@std/assert";
import { pause } from "../harness/process.ts";
import { RawConnection, type Sender } from "../strays/connection.ts";
import { type Flood, FLOODS } from "../strays/floods.ts";
import { assertRunning, MEMORY_BYTES_MAX, type Port, standaloneTarget } from "../strays/ports.ts";
import type { Protocol } from "../strays/protocols.ts";
import { TlsConnection } from "../strays/tls.ts";

/**
 * A flood ends after this time, unless the server has closed its connection earlier. That finds memory that grows with the
 * input, but no slow leak: the garbage of a flood alone takes half of the budget. Unit tests cover each limit exactly.
 */
const FLOOD_MS = 4000;

/** The resident memory of the process, without the files that it has mapped. */
function ownBytesOf(pid: number): number {
  const status = new Deno.Command("cat", { args: [`/proc/${pid}/status`] }).outputSync().stdout;
  return 1024 * Number(/^RssAnon:\s*(\d+)/m.exec(new TextDecoder().decode(status))?.[1]);
}

async function send(sender: Sender, flood: Flood): Promise<void> {
  await sender.send(flood.start);
  for (let number = 0; await sender.send(flood.chunk(number)); number++) {
    if (number % 16 === 0) await pause(0);
  }
}

/** Returns the process's memory at the end of the flood, before the connection is closed. */
async function bytesAfterFlood(port: Port, flood: Flood, pid: number): Promise<number> {
  const tcp = await RawConnection.open(port.address);
  const sender = port.hasTls ? await TlsConnection.start(tcp, { protocols: ["h2", "http/1.1"] }) : tcp;
  assert(sender !== undefined, "the handshake succeeds");
  tcp.stopReading();
  const { promise: timeIsUp, resolve } = Promise.withResolvers();
  const timer = setTimeout(resolve, FLOOD_MS);
  const sending = send(sender, flood);
  await Promise.race([sending, timeIsUp]);
  clearTimeout(timer);
  const bytes = ownBytesOf(pid);
  await tcp.end("reset");
  await sending;
  return bytes;
}

for (const hasTls of [false, true]) {
  Deno.test(`floods: ${hasTls ? "with" : "without"} TLS, none takes more than the memory budget`, async (t) => {
    await using stack = new AsyncDisposableStack();
    const target = await standaloneTarget(stack, { hasTls, hasPassword: !hasTls });
    const { pid } = target.processes[0]!;
    for (const [protocol, floods] of Object.entries(FLOODS)) {
      const port = target.ports.find(({ protocols }) => protocols.includes(protocol as Protocol))!;
      for (const [name, flood] of Object.entries(floods)) {
        await t.step(`${protocol}: ${name}`, async () => {
          // The allocator keeps what earlier floods have taken, so only the growth counts.
          const beforeBytes = ownBytesOf(pid);
          const grownBytes = await bytesAfterFlood(port, flood, pid) - beforeBytes;
          assertRunning(target);
          assert(grownBytes < MEMORY_BYTES_MAX, `the server has grown by ${grownBytes >> 20} MiB`);
        });
      }
    }
    await target.serves();
  });
}
