/** The commands of Redis, Valkey and their modules that nobody can run in kv. Rules and `rename-command` may name them. */

import { words } from "../../acl/categories.ts";

const TITLES = new Set(words(`
  arcount ardel ardelrange arget argetrange argrep arinfo arinsert arlastitems arlen armget armset arnext arop arring
  arscan arseek arset vadd vcard vdim vemb vgetattr vinfo vismember vlinks vrandmember vrange vrem vsetattr vsim
  commandlog commandlog|get commandlog|help commandlog|len commandlog|reset
  hotkeys hotkeys|get hotkeys|help hotkeys|reset hotkeys|start hotkeys|stop
  client|capa client|import-source module|load module|loadex module|unload script|show
  clusterscan restore-asking trimslots gcra stralgo post host:
`));

/** A module names its commands after itself, as in JSON.GET. Those that begin with an underscore are internal. */
const OF_MODULE =
  /^_?(json|ft|search|ts|timeseries|bf|cf|cms|topk|tdigest|graph|rg|redisgears_2|ldap)\.[\w.]+(\|\w+)?$/;

/** `title` is in lower case, such as `vadd` or `script|show`. */
export function isAbsentCommand(title: string): boolean {
  return TITLES.has(title) || OF_MODULE.test(title);
}
