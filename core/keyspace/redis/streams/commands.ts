/** The rows of all stream commands. */

import type { RedisCommand } from "../command.ts";
import { STREAM_ENTRY_COMMANDS } from "./entries.ts";
import { STREAM_IDEMPOTENCE_COMMANDS } from "./idempotence.ts";
import { STREAM_PENDING_COMMANDS } from "./pending.ts";
import { STREAM_READ_COMMANDS } from "./read.ts";
import { STREAM_REFERENCE_COMMANDS } from "./references.ts";
import { XGROUP_COMMAND } from "./xgroup.ts";
import { XINFO_COMMAND } from "./xinfo.ts";

export const STREAM_COMMANDS: readonly RedisCommand[] = [
  ...STREAM_ENTRY_COMMANDS,
  ...STREAM_READ_COMMANDS,
  ...STREAM_PENDING_COMMANDS,
  ...STREAM_REFERENCE_COMMANDS,
  ...STREAM_IDEMPOTENCE_COMMANDS,
  XGROUP_COMMAND,
  XINFO_COMMAND,
];
