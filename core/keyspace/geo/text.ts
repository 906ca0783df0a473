/** Coordinates, distances and units in arguments and replies. */

import { doubleReply, formatDouble, parseDouble } from "../protocol/numbers.ts";
import { CommandError, type Reply } from "../protocol/reply.ts";
import { LATITUDE_MAX, LONGITUDE_MAX, type Point } from "./grid.ts";

/** The length of each unit in meters. */
export const METERS: ReadonlyMap<string, number> = new Map([
  ["m", 1],
  ["km", 1000],
  ["ft", 0.3048],
  ["mi", 1609.34],
]);

/** Parses a unit such as `km`, and returns its length in meters. */
export function parseUnit(text: string): number {
  const meters = METERS.get(text.toLowerCase());
  if (meters === undefined) throw new CommandError("ERR unsupported unit provided. please use M, KM, FT, MI");
  return meters;
}

/** Parses a longitude and a latitude. Throws the error reply if the point is outside the grid. */
export function parsePoint(longitudeText: string, latitudeText: string): Point {
  const longitude = parseDouble(longitudeText);
  const latitude = parseDouble(latitudeText);
  if (Math.abs(longitude) > LONGITUDE_MAX || Math.abs(latitude) > LATITUDE_MAX) {
    throw new CommandError(
      `ERR invalid longitude,latitude pair ${fixed(longitude, 6)},${fixed(latitude, 6)}`,
    );
  }
  return { longitude, latitude };
}

/** Returns a point as a reply: its longitude, then its latitude. */
export function pointReply({ longitude, latitude }: Point): Reply {
  return [longitude, latitude].map(doubleReply);
}

/** Returns a distance with four decimals, as a bulk string in both protocols. */
export function distanceReply(distance: number): Reply {
  return fixed(distance, 4);
}

/** Formats a number with a fixed number of decimals, as C's `%.*f` does. */
function fixed(value: number, decimals: number): string {
  if (!Number.isFinite(value)) return formatDouble(value);
  if (Object.is(value, -0)) return `-${fixed(0, decimals)}`;
  return Math.abs(value) < 1e21 ? value.toFixed(decimals) : `${BigInt(value)}.${"0".repeat(decimals)}`;
}
