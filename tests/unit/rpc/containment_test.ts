/** Which exceptions close a connection, and which end the process. */

import { assertEquals, assertMatch } from "@std/assert";
import { ExitCode } from "../../../commands/framework/command.ts";

async function outcomeOf(fault: string): Promise<[number, string]> {
  const args = [
    "run",
    "--quiet",
    "--no-check",
    "--allow-all",
    `${import.meta.dirname}/faulty_runtime.ts`,
    fault,
  ];
  const { code, stdout } = await new Deno.Command(Deno.execPath(), { args }).output();
  return [code, new TextDecoder().decode(stdout)];
}

for (const fault of ["at once", "in a tick"]) {
  Deno.test(`containment: an exception of the runtime's TLS code ${fault} closes its connection`, async () => {
    assertEquals(await outcomeOf(fault), [0, "warn\nclosed: true, the other: false\n"]);
  });
}

for (const fault of ["in an immediate", "in a timer"]) {
  Deno.test(`containment: an exception of the runtime's TLS code ${fault} is only logged`, async () => {
    const [code, out] = await outcomeOf(fault);
    assertEquals(code, 0);
    assertMatch(out, /^warn\n.*the other: false\n$/);
  });
}

const BUGS = [
  "through kv's code",
  "through kv's code in a tick",
  "in other code of the runtime",
  "of an outgoing connection without a listener",
  "in the receiver of a TLS connection",
];

for (const fault of BUGS) {
  Deno.test(`containment: an exception ${fault} ends the process`, async () => {
    assertEquals(await outcomeOf(fault), [ExitCode.bug, ""]);
  });
}
