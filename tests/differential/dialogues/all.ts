/** Every dialogue that has a transcript. */

import { ACL } from "./acl.ts";
import { CONDITIONS } from "./conditions.ts";
import { DATABASES } from "./databases.ts";
import { drawnDialogues } from "./drawn.ts";
import { FRONT_END } from "./front_end.ts";
import { LARGE } from "./large.ts";
import { LUA } from "./lua.ts";
import { SCRIPTING } from "./scripting.ts";
import { PAYLOADS } from "./payloads.ts";
import { INTROSPECTION } from "./introspection.ts";
import { VALKEY_ONLY } from "./valkey.ts";

/** These need only a keyspace. */
export const OF_KEYSPACE = [...await drawnDialogues(), CONDITIONS, LARGE, LUA, PAYLOADS, VALKEY_ONLY];
/** These need a front end and its cluster. */
export const OF_CLUSTER = [FRONT_END, SCRIPTING, DATABASES, INTROSPECTION];
/** ACL needs real servers: those of the simulation admit everybody. */
export const DIALOGUES = [...OF_KEYSPACE, ...OF_CLUSTER, ACL];
