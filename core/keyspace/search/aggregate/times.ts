/** The conversions of `timefmt`. They are those of `strftime` in the GNU C library, in UTC and the locale "C". */

/** Matches one conversion: `%`, flags, a width of up to three digits, a modifier without effect, and a letter. */
export const TIME_CONVERSION = /%[-_0^]{0,8}\d{0,3}[EO]?.?/gs;
export const DAY_SECONDS = 86_400;

const DAY_MS = 1000 * DAY_SECONDS;
const WEEKDAYS = "Sunday Monday Tuesday Wednesday Thursday Friday Saturday".split(" ");
const MONTHS = "January February March April May June July August September October November December".split(
  " ",
);

/** The number of days since January 1. */
export function dayOfYear(date: Date): number {
  const first = new Date(0).setUTCFullYear(date.getUTCFullYear());
  return Math.floor((date.getTime() - first) / DAY_MS);
}

const daysSinceMonday = (date: Date) => (date.getUTCDay() + 6) % 7;
const hourOfTwelve = (date: Date) => date.getUTCHours() % 12 || 12;
const yearOfCentury = (date: Date) => (date.getUTCFullYear() % 100 + 100) % 100;
/** The Thursday of the date's week. In ISO 8601, a week belongs to the year of that day. */
const thursdayOf = (date: Date) => new Date(date.getTime() + (3 - daysSinceMonday(date)) * DAY_MS);

/** The letters that give a number, each with its least width and what pads it. */
const NUMBERS: Readonly<Record<string, readonly [width: number, pad: string, of: (date: Date) => number]>> = {
  C: [1, "0", (date) => Math.floor(date.getUTCFullYear() / 100)],
  d: [2, "0", (date) => date.getUTCDate()],
  e: [2, " ", (date) => date.getUTCDate()],
  G: [1, "0", (date) => thursdayOf(date).getUTCFullYear()],
  g: [2, "0", (date) => yearOfCentury(thursdayOf(date))],
  H: [2, "0", (date) => date.getUTCHours()],
  I: [2, "0", hourOfTwelve],
  j: [3, "0", (date) => dayOfYear(date) + 1],
  k: [2, " ", (date) => date.getUTCHours()],
  l: [2, " ", hourOfTwelve],
  M: [2, "0", (date) => date.getUTCMinutes()],
  m: [2, "0", (date) => date.getUTCMonth() + 1],
  S: [2, "0", (date) => date.getUTCSeconds()],
  s: [1, " ", (date) => date.getTime() / 1000],
  U: [2, "0", (date) => Math.floor((dayOfYear(date) + 7 - date.getUTCDay()) / 7)],
  u: [1, "0", (date) => daysSinceMonday(date) + 1],
  V: [2, "0", (date) => Math.floor(dayOfYear(thursdayOf(date)) / 7) + 1],
  W: [2, "0", (date) => Math.floor((dayOfYear(date) + 7 - daysSinceMonday(date)) / 7)],
  w: [1, "0", (date) => date.getUTCDay()],
  Y: [1, "0", (date) => date.getUTCFullYear()],
  y: [2, "0", yearOfCentury],
};

function shorthand(format: string): (date: Date) => string {
  return (date) => format.replaceAll(TIME_CONVERSION, (conversion) => timeText(date, conversion));
}

/** The letters that give a text. */
const TEXTS: Readonly<Record<string, (date: Date) => string>> = {
  A: (date) => WEEKDAYS[date.getUTCDay()]!,
  a: (date) => WEEKDAYS[date.getUTCDay()]!.slice(0, 3),
  B: (date) => MONTHS[date.getUTCMonth()]!,
  b: (date) => MONTHS[date.getUTCMonth()]!.slice(0, 3),
  c: shorthand("%a %b %e %T %Y"),
  D: shorthand("%m/%d/%y"),
  F: shorthand("%Y-%m-%d"),
  h: shorthand("%b"),
  n: () => "\n",
  P: (date) => date.getUTCHours() < 12 ? "am" : "pm",
  p: (date) => date.getUTCHours() < 12 ? "AM" : "PM",
  R: shorthand("%H:%M"),
  r: shorthand("%I:%M:%S %p"),
  T: shorthand("%H:%M:%S"),
  t: () => "\t",
  X: shorthand("%T"),
  x: shorthand("%D"),
  Z: () => "GMT",
  z: () => "+0000",
};

/** Returns the text of one match of {@link TIME_CONVERSION}. An unknown conversion stands for itself. */
export function timeText(date: Date, conversion: string): string {
  const [, flags = "", digits, letter = ""] = /^%([-_0^]*)(\d*)[EO]?(.?)/s.exec(conversion)!;
  const width = Number(digits);
  const padding = flags.replaceAll("^", "").at(-1);
  const numeric = NUMBERS[letter];
  if (numeric === undefined) {
    const text = TEXTS[letter]?.(date);
    if (text === undefined) return conversion;
    return (flags.includes("^") ? text.toUpperCase() : text).padStart(width, padding === "0" ? "0" : " ");
  }
  const [usualWidth, usualPad, of] = numeric;
  const text = String(of(date));
  if (padding === "-") return text.padStart(width);
  return text.padStart(Math.max(width, usualWidth), padding === "_" ? " " : padding ?? usualPad);
}
