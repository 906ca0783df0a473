/** The client package is a guest in its application: it changes nothing global, and brings no server code. */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { openClient } from "../../../core/client/open.ts";
import type { Certificates } from "../../../core/tls/certificates.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { presentToken } from "../../../core/rpc/options.ts";
import { withServer } from "./fixture.ts";

const ROOT = new URL("../../../", import.meta.url);
const PACKAGE = new URL("core/client/package.ts", ROOT).href;

async function deno(...args: string[]): Promise<string> {
  const { success, stdout, stderr } = await new Deno.Command(Deno.execPath(), { args, cwd: ROOT }).output();
  assert(success, new TextDecoder().decode(stderr));
  return new TextDecoder().decode(stdout);
}

interface Module {
  readonly specifier: string;
  readonly dependencies?: { readonly code?: { specifier: string }; readonly isDynamic?: boolean }[];
}

/** The modules whose code these import, directly or not. The first must lead to the others, if only dynamically. */
async function importsOf(
  roots: readonly string[],
  { isStaticOnly }: { isStaticOnly: boolean },
): Promise<string[]> {
  const { modules } = JSON.parse(await deno("info", "--json", roots[0]!)) as { modules: Module[] };
  const reached = new Set(roots);
  for (const url of reached) {
    const { dependencies = [] } = modules.find(({ specifier }) => specifier === url) ?? {};
    for (const { code, isDynamic } of dependencies) {
      if (code !== undefined && !(isStaticOnly && isDynamic)) reached.add(code.specifier);
    }
  }
  return [...reached].map((url) => url.replace(ROOT.href, ""));
}

/** Prints the names of all shared things that differ after the package was imported and used. */
const APPLICATION = `
  import http2 from "node:http2"; import net from "node:net"; import tls from "node:tls";
  import dns from "node:dns"; import events from "node:events"; import process from "node:process";
  const shared = {
    globalThis, http2, net, tls, dns, events, Object, Promise, Error, Symbol, Array, Uint8Array, Buffer,
    Socket: net.Socket, TLSSocket: tls.TLSSocket,
  };
  function snapshot() {
    const all = new Map(process.eventNames().map((name) => ["on " + String(name), process.listenerCount(name)]));
    for (const [name, object] of Object.entries(shared)) {
      for (const owner of [object, object.prototype ?? {}]) {
        for (const key of Reflect.ownKeys(owner)) {
          const isPrimitiveOrCode = (value) => typeof value !== "object";
          try {
            if (isPrimitiveOrCode(owner[key])) all.set(name + "." + String(key), owner[key]);
            else all.set(name + "." + String(key), "object");
          } catch {}
        }
      }
    }
    return all;
  }
  await import("protobufjs"); // Deno sets up some globals when it loads its first npm package
  snapshot();
  const before = snapshot();
  const { connect } = await import(${JSON.stringify(PACKAGE)});
  const kv = connect(Deno.args[0], { tls: "off", logLevel: "error" });
  await kv.get("a", { timeoutMs: 300 }).catch(() => {});
  await kv.close();
  const changed = [...snapshot()].filter(([name, value]) => !before.has(name) || !Object.is(before.get(name), value));
  console.log(JSON.stringify(changed.map(([name]) => name)));
`;

Deno.test("isolation: importing and using the package changes nothing global", () =>
  withServer(async ({ address }) => {
    assertEquals(JSON.parse(await deno("eval", "--quiet", APPLICATION, address)), []);
  }));

Deno.test("isolation: the package imports no server code", async () => {
  const paths = await importsOf([PACKAGE], { isStaticOnly: false });
  assert(paths.includes("core/rpc/channel.ts"));
  const isServerCode = (path: string) =>
    /^commands\/|^core\/(?!client|platform|ring|rpc|tls)|^proto\/gen\/.*(cluster|health)/.test(path) ||
    /^core\/rpc\/.*(server|transport|connections|handshakes|admission|buffers|health)/.test(path);
  assertEquals(paths.filter(isServerCode), []);
});

Deno.test("token: surrounding whitespace is stripped, and an error never shows the token", () => {
  const sent = (token: unknown) => {
    const options = { token: token as string, certificates: {} as Certificates, log() {} };
    let result: string | undefined;
    const stop = new RangeError("opened");
    try {
      openClient(":1", options, ({ token }) => {
        result = presentToken(token);
        throw stop;
      });
    } catch (error) {
      if (error !== stop) throw error;
    }
    return result;
  };
  assertEquals(["s3cret\r\n", "\ufeffs3cret", " s3cret\t", " \n"].map(sent), [
    "s3cret",
    "s3cret",
    "s3cret",
    undefined,
  ]);
  for (const token of ["s3cret\nx", "s3cret x", "s3creté", "s3cret".repeat(1000), Buffer.from("s3cret")]) {
    const { code, stack } = assertThrows(() => sent(token), KvError);
    assertEquals([code, stack!.includes("s3cret")], ["invalid", false]);
  }
});

Deno.test("isolation: a short command imports none of Node's modules, which take longer to load than it runs", async () => {
  const roots = [
    "commands/program.ts",
    "commands/get.ts",
    "commands/keys.ts",
    "core/client/open.ts",
    "core/rpc/cli_transport.ts",
  ];
  const paths = await importsOf(roots.map((path) => new URL(path, ROOT).href), { isStaticOnly: true });
  assert(paths.includes("core/client/dispatcher.ts"));
  assertEquals(paths.filter((path) => path.startsWith("node:")), []);
});
