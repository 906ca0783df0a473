/** What the tests of turning TLS on share: certificates, and callers without TLS. */

import { assertEquals } from "@std/assert";
import { once } from "node:events";
import net from "node:net";
import { runKv } from "./process.ts";
import { splitAddress } from "../../../core/platform/address.ts";
import { systemClock } from "../../../core/platform/system.ts";
import { clientTransport } from "../../../core/rpc/client.ts";
import { routing } from "../../../core/rpc/messages.ts";

export interface MadeCertificates {
  /** The servers' directory. */
  readonly node: string;
  readonly ca: string;
  /** The flags of a server or a command in the transition. */
  readonly transition: readonly string[];
}

export async function makeCertificates(
  directory: string,
  hosts: readonly string[] = [],
): Promise<MadeCertificates> {
  for (const words of [["ca"], ["node", ...hosts]]) {
    const { code, err } = await runKv(["cert", ...words], { cwd: directory });
    assertEquals(code, 0, err);
  }
  const node = `${directory}/certs/node`;
  return {
    node,
    ca: Deno.readTextFileSync(`${node}/ca.crt`),
    transition: ["--tls", node, "--tls-transition", "yes"],
  };
}

/** Asks for the status without TLS, and resolves with "admitted" or with the error's message. */
export async function plainCall(address: string, token?: string): Promise<string> {
  const transport = clientTransport({ clock: systemClock, log() {}, token });
  try {
    await transport.call(address, routing.status, {}, 30_000);
    return "admitted";
  } catch (error) {
    return (error as Error).message;
  } finally {
    transport.close();
  }
}

/** Opens an HTTP/2 connection without TLS, and resolves once the server has answered. */
export async function plainConnection(address: string): Promise<{ readonly closed: Promise<unknown> }> {
  const socket = net.connect(splitAddress(address)).on("error", () => {});
  socket.write("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0");
  await once(socket, "data");
  return { closed: new Promise((resolve) => socket.resume().once("close", resolve)) };
}

/** Returns the status of a request without TLS, or 0 if the connection fails. */
export function plainHttp(url: string, token = ""): Promise<number> {
  return fetch(url, { headers: { authorization: `Bearer ${token}`, connection: "close" } }).then(
    async (response) => {
      await response.body?.cancel();
      return response.status;
    },
    () => 0,
  );
}
