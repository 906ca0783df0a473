/** The users that `--user` and `--user-passwords` declare together. */

import { assertEquals, assertThrows } from "@std/assert";
import { COMMAND_LINE } from "../../../core/host/conf/syntax.ts";
import { withPasswordFiles } from "../../../core/host/conf/user_passwords.ts";
import { Acl, userWith } from "../../../core/acl/rules.ts";
import { declarationsOf } from "../../../core/server/declarations.ts";

/** Returns the user `shop`, whose password's file is linked as in a mounted Secret. */
function shopWith(content: string, rules: string): Acl {
  const directory = Deno.makeTempDirSync();
  try {
    Deno.mkdirSync(`${directory}/..1`);
    Deno.writeTextFileSync(`${directory}/..1/shop`, content);
    Deno.symlinkSync("..1", `${directory}/..data`);
    Deno.symlinkSync("..data/shop", `${directory}/shop`);
    const user = { name: "user", values: ["shop", ...rules.split(" ")], place: COMMAND_LINE };
    return new Acl(userWith("shop", declarationsOf(withPasswordFiles([user], directory))[0]!.rules));
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

Deno.test("user passwords: a line's end and a byte order mark are no part of one", () => {
  for (const content of ["a b", "a b\n", "a b\r\n", "\ufeffa b\r\n"]) {
    assertEquals(shopWith(content, "on").accepts("a b"), true);
  }
  assertThrows(() => shopWith("\ufeff\r\n", "on"), Error, "shop: the file is empty");
  assertThrows(() => shopWith("a\0b\0", "on"), Error, "shop, line 1 is not UTF-8 text");
});

Deno.test("user passwords: no rule undoes the file's password", () => {
  for (const rules of ["on nopass +@all", "reset on +@all", "on resetpass (~a +get)"]) {
    const shop = shopWith("secret", rules);
    assertEquals([shop.accepts("secret"), shop.accepts("other")], [true, false], rules);
  }
});

Deno.test("user passwords: an error counts the rules as they were typed, and quotes no password", () => {
  assertThrows(() => shopWith("secret", "on wrong"), Error, "rule 2:");
  for (const content of ["secret", "secret)"]) {
    const { message } = assertThrows(() => shopWith(content, "on (~a +get"), Error, "a selector");
    assertEquals(message.includes("secret"), false);
  }
});
