/** The names of the languages that an index, a document or a query can have. */

import { refuse, shown } from "./words.ts";

/** All languages. An RDB file of Redis stores a language as its position in this list. */
export const LANGUAGES = [
  "english",
  "arabic",
  "basque",
  "catalan",
  "chinese",
  "danish",
  "dutch",
  "finnish",
  "french",
  "german",
  "greek",
  "hindi",
  "hungarian",
  "italian",
  "indonesian",
  "irish",
  "lithuanian",
  "nepali",
  "norwegian",
  "portuguese",
  "romanian",
  "russian",
  "spanish",
  "swedish",
  "tamil",
  "turkish",
  "armenian",
  "serbian",
  "yiddish",
] as const;

export type Language = typeof LANGUAGES[number];

export const DEFAULT_LANGUAGE: Language = "english";

/** Returns the language with this name, in any case, or undefined if there is none. */
export function languageNamed(name: string): Language | undefined {
  const lower = name.toLowerCase();
  return LANGUAGES.find((language) => language === lower);
}

/** Reads the value of the option LANGUAGE. */
export function parseLanguage(name: string): Language {
  return languageNamed(name) ??
    refuse(`Invalid language ${shown(name)}; kv supports ${LANGUAGES.toSorted().join(", ")}`);
}
