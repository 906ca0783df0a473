/** `hide-user-data-from-log`. It needs a process of its own, since the directive cannot be turned off again. */

import { assertMatch, assertNotMatch } from "@std/assert";
import { keyName } from "../../../core/bulk/key_list.ts";
import { bytesFromText } from "../../../core/platform/bytes.ts";
import { redirectLogs, stderrLog } from "../../../core/platform/system.ts";
import { hideUserData } from "../../../core/platform/user_data.ts";

Deno.test("user data: once it is hidden, the log names no key and no argument", () => {
  let line = "";
  redirectLogs((written) => line = written);
  const write = () =>
    stderrLog("info", "redis")("warn", "the server's save failed", {
      key: keyName(bytesFromText("mail:ada"), 3),
      error: "ERR unknown command 'FOO', with args beginning with: 'o'hara'",
    });
  write();
  assertMatch(line, /mail:ada.*hara/);
  hideUserData();
  write();
  assertNotMatch(line, /ada|hara/);
  assertMatch(line, /the server's save failed .*database 3.*unknown command/);
});
