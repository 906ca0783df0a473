/** A Redis connection to a real server. Its strings have one character per byte. */

import { systemClock } from "../../core/platform/system.ts";
import { tcpSockets } from "../../core/rpc/sockets.ts";
import { RedisClient } from "../sim/transactions/redis_client.ts";

export class Connection extends RedisClient implements Disposable {
  constructor(address: string) {
    super(tcpSockets({ clock: systemClock, log: () => {} }), address);
  }

  [Symbol.dispose](): void {
    this.close();
  }
}

export const range = (length: number): number[] => Array.from({ length }, (_, i) => i);
