/**
 * ECDSA verification on the curve P-521 (FIPS 186-5, 6.4.2). Deno's `verify` rejects every such signature over SHA-256,
 * which is what OpenSSL makes by default. All inputs are public, so the time that this takes reveals nothing.
 */

/** The prime of the field. */
const P = 2n ** 521n - 1n;
/** The order of the generator. */
const N =
  0x1fffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffa51868783bf2f966b7fcc0148f709a5d03bb5c9b8899c47aebb6fb71e91386409n;

/** The point (x/z, y/z). With z = 0 it is the point at infinity. */
interface Point {
  readonly x: bigint;
  readonly y: bigint;
  readonly z: bigint;
}

const INFINITY: Point = { x: 0n, y: 1n, z: 0n };
const GENERATOR: Point = {
  x: 0xc6858e06b70404e9cd9e3ecb662395b4429c648139053fb521f828af606b4d3dbaa14b5e77efe75928fe1dc127a2ffa8de3348b3c1856a429bf97e7e31c2e5bd66n,
  y: 0x11839296a789a3bc0045c8a5fb42c7d1bd998f54449579b446817afbd17273e662c97ee72995ef42640c550b9013fad0761353c7086a272c24088be94769fd16650n,
  z: 1n,
};

/** Whether (r, s) is a signature of the digest by the key, which must be a point of the curve. */
export function isP521Signature(key: Omit<Point, "z">, digest: bigint, r: bigint, s: bigint): boolean {
  if (r <= 0n || r >= N || s <= 0n || s >= N) return false;
  const w = inverse(s, N);
  const sum = add(multiply(GENERATOR, digest * w % N), multiply({ ...key, z: 1n }, r * w % N));
  return sum.z !== 0n && sum.x * inverse(sum.z, P) % P % N === r;
}

function multiply(point: Point, factor: bigint): Point {
  let product = INFINITY;
  for (const bit of factor.toString(2)) {
    product = double(product);
    if (bit === "1") product = add(product, point);
  }
  return product;
}

function add(a: Point, b: Point): Point {
  if (a.z === 0n) return b;
  if (b.z === 0n) return a;
  const rise = reduce(b.y * a.z - a.y * b.z);
  const run = reduce(b.x * a.z - a.x * b.z);
  if (run === 0n) return rise === 0n ? double(a) : INFINITY;
  return thirdPoint(a, b, rise, run);
}

function double(a: Point): Point {
  if (a.z === 0n) return a;
  // The tangent of the curve y^2 = x^3 - 3x + b.
  return thirdPoint(a, a, reduce(3n * (a.x * a.x - a.z * a.z)), reduce(2n * a.y * a.z));
}

/** The sum of two points, given the slope rise/run of the line through them. */
function thirdPoint(a: Point, b: Point, rise: bigint, run: bigint): Point {
  const z = reduce(a.z * b.z);
  const runSquared = reduce(run * run);
  const runCubed = reduce(runSquared * run);
  const x = reduce(rise * rise * z - runSquared * (a.x * b.z + b.x * a.z));
  return {
    x: reduce(run * x),
    y: reduce(rise * (runSquared * a.x * b.z - x) - runCubed * a.y * b.z),
    z: reduce(runCubed * z),
  };
}

function reduce(value: bigint): bigint {
  const rest = value % P;
  return rest < 0n ? rest + P : rest;
}

/** By Fermat's little theorem. */
function inverse(value: bigint, prime: bigint): bigint {
  let power = 1n;
  for (const bit of (prime - 2n).toString(2)) {
    power = power * power % prime;
    if (bit === "1") power = power * value % prime;
  }
  return power;
}
