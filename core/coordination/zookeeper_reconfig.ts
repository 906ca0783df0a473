/** ZooKeeper's request `reconfig`, which replaces the servers of an ensemble. The client library lacks it. */

import { Buffer } from "node:buffer";
import type { ZooKeeperOptions } from "./zookeeper.ts";
import { ZooKeeperConnection } from "./zookeeper_connection.ts";

const RECONFIG = 16;
/**
 * The type code of the request `getData`. The library is told to parse the reply to `reconfig` as that one's, which has
 * the same form.
 */
const GET_DATA = 4;
const CONFIG_PATH = "/zookeeper/config";
const TIMEOUT_MS = 5000;

/**
 * Makes `members`, which are lines such as `server.1=HOST:2888:3888`, the voters. It always sends the whole list: the
 * incremental form demands client addresses, and ZooKeeper would open those without TLS.
 *
 * @throws CoordinatorError `bad-version` unless `version` is that of the present list
 */
export async function reconfigure(
  options: Pick<ZooKeeperOptions, "sessionTimeoutMs" | "certificates" | "login" | "isPlain" | "clock">,
  server: string,
  members: readonly string[],
  version: number,
): Promise<void> {
  const connection = await ZooKeeperConnection.open({ ...options, server, onRefusal: () => {} }, TIMEOUT_MS);
  try {
    await connection.call<unknown>(CONFIG_PATH, TIMEOUT_MS, (client, done) => {
      // The library assigns the `xid` when it sends the request.
      const header = { xid: 0, type: GET_DATA, setChrootPath() {} };
      const toBuffer = () => encodeRequest(header.xid, members.join(), version);
      client.connectionManager.queue({ header, payload: null, toBuffer }, done);
    });
  } finally {
    await connection.closeSession(TIMEOUT_MS);
    connection.drop();
  }
}

/**
 * Encodes a `reconfig` request. Its fields are the joining servers, the leaving servers, the new list, and the version.
 * A length of -1 means null.
 */
function encodeRequest(xid: number, members: string, version: number): Buffer {
  const list = Buffer.from(members);
  const versionBytes = Buffer.alloc(8);
  versionBytes.writeBigInt64BE(BigInt(version));
  const body = Buffer.concat([...[xid, RECONFIG, -1, -1, list.length].map(int32), list, versionBytes]);
  return Buffer.concat([int32(body.length), body]);
}

function int32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeInt32BE(value);
  return bytes;
}
