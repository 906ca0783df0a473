/** Addresses as people type them. */

import { assert, assertEquals, assertStringIncludes, assertThrows } from "@std/assert";
import {
  clusterAddresses,
  joinAddress,
  listenAddress,
  parseAddress,
  parseAddresses,
  splitAddress,
} from "../../../core/platform/address.ts";
import { KvError } from "../../../core/platform/errors.ts";

const ACCEPTED: Readonly<Record<string, string>> = {
  ":9666": "127.0.0.1:9666",
  "7000": "127.0.0.1:7000",
  "127.0.0.1:": "127.0.0.1:0",
  ":": "127.0.0.1:0",
  "0.0.0.0:1": "0.0.0.0:1",
  "db-1.example.org:65535": "db-1.example.org:65535",
  "localhost": "localhost:9666",
  " 10.0.0.1\r\n": "10.0.0.1:9666",
  "HTTP://localhost:7000/": "localhost:7000",
  "grpc://[::1]": "[::1]:9666",
  "dns:///db:1": "db:1",
  "::1": "[::1]:9666",
  "[FE80::1]:": "[fe80::1]:0",
};

const REFUSED: Readonly<Record<string, string>> = {
  "": "is empty",
  "http://": "is empty",
  ":65536": "ports go from 0 to 65535",
  ":http": "has an invalid port",
  ":-1": "has an invalid port",
  "::1:9666": "an IPv6 address needs brackets",
  "[localhost]:1": "has no IPv6 address in its brackets",
  "[]:1": "has no IPv6 address in its brackets",
  "1.2.3:4": "invalid IPv4 address",
  "1.2.3.256:4": "invalid IPv4 address",
  "a b:1": "invalid host name",
  "-a:1": "invalid host name",
  "redis://a:1": "has the scheme redis://",
};

Deno.test("address: every form that people type has one canonical form", () => {
  for (const [text, canonical] of Object.entries(ACCEPTED)) {
    assertEquals(parseAddress(text), canonical);
    assertEquals(parseAddress(canonical), canonical);
    assertEquals(joinAddress(splitAddress(canonical)), canonical);
  }
  assertEquals(parseAddress("a", { defaultPort: 0 }), "a:0");
  assertEquals(splitAddress("[::1]:7"), { host: "::1", port: 7 });
});

Deno.test("address: an error has the text, the cause and the forms", () => {
  for (const [text, cause] of Object.entries(REFUSED)) {
    const error = assertThrows(() => parseAddress(text), KvError, cause);
    assertEquals(error.code, "invalid");
    assertStringIncludes(error.message, `"${text}"`);
    assertStringIncludes(error.message, "HOST:PORT");
  }
});

Deno.test("address: credentials are refused, and not printed", () => {
  for (const text of ["http://ada:hunter2@a:1", "hunter2@a", "http://a:1/?token=hunter2", "a:1?hunter2"]) {
    assert(!assertThrows(() => parseAddresses(text), KvError).message.includes("hunter2"), text);
  }
});

Deno.test("address: https never means a connection in the clear", () => {
  assertThrows(() => clusterAddresses("https://a:1", false), KvError, "asks for TLS, but TLS is off");
  assertEquals(clusterAddresses("https://a:1", true), ["a:1"]);
});

Deno.test("address: a list has commas, semicolons or whitespace, and no duplicates", () => {
  for (const text of [":1, :2,127.0.0.1:1", ":1 :2", ":1,:2,", ":1;:2", "\ufeff:1\r\n:2\r\n"]) {
    assertEquals(parseAddresses(text), ["127.0.0.1:1", "127.0.0.1:2"]);
  }
  assertThrows(() => parseAddresses(" , "), KvError, "is empty");
});

Deno.test("address: a server cannot advertise a wildcard", () => {
  for (const text of ["0.0.0.0", "000.0.0.0:1", "[::]:9666", "[0:0:0:0:0:0:0:0]:1", "[::ffff:0.0.0.0]:1"]) {
    assertThrows(() => listenAddress(text), KvError, "means all addresses of this machine");
  }
  for (const text of ["127.0.0.1:0", "10.0.0.10:9666", "[::1]:9666", "[fe80::]:1", "host:1"]) {
    assertEquals(listenAddress(text), text);
  }
});
