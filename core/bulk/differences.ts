/** Says how a key of this cluster ("here") differs from that of another side ("there"). */

import { type Fingerprint, type Fingerprints, keyOfField } from "./fingerprints.ts";

/**
 * When a cluster is compared with a copy, expiry times that are this close count as equal. Both report TTLs, which age
 * in transit.
 */
export const SAME_EXPIRY_MS = 2000;

/**
 * Compares the hash fields that have a TTL in this cluster (`here`) and in a copy (`there`). Returns a description of
 * the first difference for each key.
 */
export function fieldDifferences(
  here: Fingerprints,
  there: Fingerprints,
  nowMs: number,
): Map<string, string> {
  const found = new Map<string, string>();
  for (const [name, own, other] of here.fields.beside(there.fields)) {
    const how = found.has(keyOfField(name)) ? undefined : difference(own, other, nowMs);
    if (how === undefined) continue;
    found.set(
      keyOfField(name),
      own && other
        ? `a field differs: ${how}`
        : `a field with a TTL ${own ? "here" : "there"} has none or is missing ${own ? "there" : "here"}`,
    );
  }
  return found;
}

/**
 * Says how a key differs between the two sides, without showing a value, or returns undefined if it does not. A key
 * that has expired by now may rightly be missing on one side.
 */
export function difference(
  here: Fingerprint | undefined,
  there: Fingerprint | undefined,
  nowMs: number,
  ofFields?: string,
): string | undefined {
  if (here === undefined || there === undefined) {
    const { expiresMs = Infinity, emptyMs = Infinity } = (here ?? there)!;
    if (Math.min(expiresMs, emptyMs) <= nowMs + SAME_EXPIRY_MS) return undefined;
    return here === undefined ? "it is missing here" : "it is only here";
  }
  if (there.obstacle !== undefined) return `it cannot be compared: ${there.obstacle}`;
  if (here.type !== there.type) return `it is a ${here.type} here, and a ${there.type} there`;
  if (ofFields !== undefined) return ofFields;
  // With equal digests, fields have expired between the two reads.
  if (here.digest !== there.digest && here.size !== there.size) {
    return `the ${here.type} has the length ${here.size} here, and ${there.size} there`;
  }
  if (here.digest !== there.digest) return `the content of the ${here.type} differs`;
  if (there.counters !== undefined && here.counters !== there.counters) {
    return `its entries-added and max-deleted-entry-id are ${here.counters} here, and ${there.counters} there`;
  }
  if (isSameExpiry(here.expiresMs, there.expiresMs)) return undefined;
  const ttl = ({ expiresMs }: Fingerprint) =>
    expiresMs === undefined ? "none" : `${Math.round((expiresMs - nowMs) / 1000)} s`;
  return `its TTL is ${ttl(here)} here, and ${ttl(there)} there`;
}

/** Whether two expiry times count as equal. Undefined stands for none. */
export function isSameExpiry(hereMs: number | undefined, thereMs: number | undefined): boolean {
  return Math.abs((hereMs ?? 0) - (thereMs ?? 0)) <= SAME_EXPIRY_MS;
}
