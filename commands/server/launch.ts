/** What `kv server` tells the status about itself. */

import type { Machine } from "./machine.ts";
import type { Plan } from "./plan.ts";
import type { RedisPort } from "../redis/port.ts";
import { joinAddress, splitAddress } from "../../core/platform/address.ts";
import type { Address } from "../../core/platform/ports.ts";
import type { Launch } from "../../proto/gen/kv/v1/kv.ts";

export function launchOf(plan: Plan, { isAlone, node }: Machine, port: RedisPort, master: Address): Launch {
  const { host } = splitAddress(node.advertised ?? port.address);
  return {
    kind: isAlone ? "lone" : "peers",
    master,
    directory: `${plan.directory}/node`,
    redis: joinAddress({ host, port: splitAddress(port.address).port }),
    isRedisOpen: port.isOpen,
    sentinelName: plan.config.sentinelName,
  };
}
