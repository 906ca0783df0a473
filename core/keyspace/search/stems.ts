/** Finds the stems of words. Documents and queries follow the same rules. */

import { stemmer as dutchStem } from "@orama/stemmers/dutch";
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

/**
 * The languages whose stems are not those of Snowball 3, but those of Snowball 2, as in Redis. Snowball 3 has changed some
 * English stems, and has another algorithm for Dutch.
 */
const OWN_STEMMERS: Partial<Record<Language, Stemmer>> = {
  english: { stem: englishStem },
  dutch: { stem: dutchStem },
};
/** The stemmers of Snowball 3 that have been loaded. */
const stemmers = new Map<Language, Stemmer>();

function snowballOf(language: Language): Stemmer {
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

/**
 * Whether a node reports matches in this language by the document's words instead of their stems. A front end of 0.9
 * would take Dutch stems for those of Snowball 3.
 */
export function travelsAsWords(language: Language): boolean {
  return language === "dutch";
}

/** Returns the stem of a word in lower case. A Chinese word is its own stem. */
export function stemOf(word: string, language: Language): string {
  if (word.length > STEMMED_BYTES_MAX || language === "chinese") return word;
  const stemmer = OWN_STEMMERS[language] ?? snowballOf(language);
  const stem = throughUnicode(word, (text) => stemmer.stem(text));
  // Some of Snowball's stemmers leave nothing of a word that is only an ending. All such words would match each other.
  return stem === "" && language !== "english" ? word : stem;
}

/** The fuel of one call of {@link stemOf}. */
export function stemFuelOf(language: Language): number {
  if (language === "chinese") return 0;
  return language === "english" ? 1 : 8;
}
