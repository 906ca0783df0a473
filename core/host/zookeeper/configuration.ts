/** The files that configure a ZooKeeper server for kv. */

import { createPrivateKey } from "node:crypto";
import { joinAddress } from "../../platform/address.ts";
import { certificatesToPem, readCertificates, readPrivateKey } from "../../tls/pem.ts";

export interface EnsembleMember {
  /** The server's ID in the ensemble, from 1 to 254. */
  readonly id: number;
  readonly host: string;
  /** The server's three ports: for clients, for followers, and for elections. */
  readonly ports: readonly number[];
}

interface LocalMember extends EnsembleMember {
  readonly directory: string;
  /** The directory of the server's certificates, or undefined without TLS. */
  readonly tls?: string | undefined;
  /**
   * A certificate and key in PEM for the quorum and election ports. They then admit only this certificate, instead of
   * all that the CA has signed.
   */
  readonly quorum?: { readonly certificate: string; readonly key: string } | undefined;
}

export type Properties = Readonly<Record<string, string | number | boolean>>;

/** The value of a member's line `server.ID`. */
export function serverOf({ host, ports }: Omit<EnsembleMember, "id">): string {
  return `${joinAddress({ host, port: ports[1]! })}:${ports[2]}`;
}

/**
 * Writes a server's configuration files, and returns the path of zoo.cfg. Clients connect at the host of `own`, and
 * other servers at its host in `members`.
 */
export function writeConfiguration(
  own: LocalMember,
  members: readonly EnsembleMember[],
  more: Properties = {},
): string {
  const { id, host, ports, directory, tls, quorum } = own;
  const write = (name: string, text: string) => {
    Deno.writeTextFileSync(`${directory}/${name}`, text, { mode: 0o600 });
    return `${directory}/${name}`;
  };
  Deno.mkdirSync(`${directory}/data`, { recursive: true, mode: 0o700 });
  write("data/myid", `${id}\n`);
  const pems = tls === undefined ? undefined : pemsIn(tls);
  const stores = pems &&
    { own: write("server.pem", pems.key + pems.cert), trusted: write("ca.pem", pems.ca) };
  const quorumStores = quorum === undefined ? stores : {
    own: write("quorum.pem", quorum.key + quorum.certificate),
    trusted: write("quorum-trusted.pem", quorum.certificate),
  };
  const servers = members.map((member) => [`server.${member.id}`, serverOf(member)]);
  const properties: Properties = {
    // Sessions of 2 to 20 ticks: 1 to 10 s. Limits are in ticks: 10 s to join, 2 s to fall behind.
    "tickTime": 500,
    "initLimit": 20,
    "syncLimit": 4,
    "dataDir": `${directory}/data`,
    ...stores === undefined ? { clientPort: ports[0], clientPortAddress: host } : {
      secureClientPort: ports[0],
      secureClientPortAddress: host,
      serverCnxnFactory: "org.apache.zookeeper.server.NettyServerCnxnFactory",
      ...encryption("ssl", stores),
    },
    ...quorumStores && { sslQuorum: true, ...encryption("ssl.quorum", quorumStores) },
    "admin.enableServer": false,
    "4lw.commands.whitelist": "srvr,ruok,mntr",
    "maxClientCnxns": 1000,
    "autopurge.snapRetainCount": 3,
    "autopurge.purgeInterval": 1,
    ...(members.length > 1 || quorum !== undefined) && Object.fromEntries(servers),
    ...more,
  };
  return write(
    "zoo.cfg",
    Object.entries(properties).map(([name, value]) => `${name}=${escaped(`${value}`)}\n`).join(""),
  );
}

/** Escapes a value for a Java properties file, which Java reads as Latin-1. */
function escaped(text: string): string {
  return text.replaceAll(
    /[^ -~]|\\/g,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

/**
 * Returns the TLS properties with this prefix. Clients and servers may come from anywhere, but must present a
 * certificate, whose subject is their identity.
 */
function encryption(prefix: string, stores: { readonly own: string; readonly trusted: string }): Properties {
  return {
    [`${prefix}.clientAuth`]: "need",
    [`${prefix}.hostnameVerification`]: false,
    [`${prefix}.keyStore.type`]: "PEM",
    [`${prefix}.keyStore.location`]: stores.own,
    [`${prefix}.trustStore.type`]: "PEM",
    [`${prefix}.trustStore.location`]: stores.trusted,
  };
}

/**
 * Reads the files of a certificate directory. It converts the private key to PKCS#8, the only form that ZooKeeper
 * reads.
 */
export function pemsIn(
  directory: string,
): { readonly ca: string; readonly cert: string; readonly key: string } {
  const key = createPrivateKey(readPrivateKey(`${directory}/tls.key`)).export({
    type: "pkcs8",
    format: "pem",
  });
  const pemOf = (name: string) => certificatesToPem(readCertificates(`${directory}/${name}`));
  return { ca: pemOf("ca.crt"), cert: pemOf("tls.crt"), key: key.toString() };
}
