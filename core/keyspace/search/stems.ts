/** Finds the stems of words. Documents and queries follow the same rules. */

import { stem as englishStem } from "porter2";
import { messageOf } from "../../platform/errors.ts";
import { newStemmer, type Stemmer } from "../../platform/snowball.ts";
import type { Language } from "./language_names.ts";
import { throughUnicode } from "./text.ts";
import { refuse } from "./words.ts";

/** The shortest word of a document that is stemmed. */
export const STEMMED_BYTES_MIN = 4;
/** The longest word that is stemmed. No language has a longer one, and a stemmer cannot pause. */
const STEMMED_BYTES_MAX = 256;

/** English has a library of its own, because Snowball 3 has changed some English stems, and released results must stay. */
const stemmers = new Map<Language, Stemmer>([["english", { stem: englishStem }]]);

function stemmerOf(language: Language): Stemmer {
  try {
    if (!stemmers.has(language)) stemmers.set(language, newStemmer(language));
    return stemmers.get(language)!;
  } catch (error) {
    refuse(
      `the server cannot load its stemmer for ${language}, and tries again next time: ${
        messageOf(error).split("\n")[0]
      }`,
    );
  }
}

/** Returns the stem of a word in lower case. A Chinese word is its own stem. */
export function stemOf(word: string, language: Language): string {
  if (word.length > STEMMED_BYTES_MAX || language === "chinese") return word;
  const stemmer = stemmerOf(language);
  const stem = throughUnicode(word, (text) => stemmer.stem(text));
  // Some of Snowball's stemmers leave nothing of a word that is only an ending. All such words would match each other.
  return stem === "" && language !== "english" ? word : stem;
}

/** The fuel of one call of {@link stemOf}. */
export function stemFuelOf(language: Language): number {
  if (language === "chinese") return 0;
  return language === "english" ? 1 : 8;
}
