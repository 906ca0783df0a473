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

/** Returns the stem of a word in lower case. A Chinese word is its own stem. */
export function stemOf(word: string, language: Language): string {
  return stemBy(OWN_STEMMERS[language], word, language);
}

/** Whether release 0.8 finds other stems in this language. */
export function hasChangedStems(language: Language): boolean {
  return language === "dutch";
}

/** Returns the stem that release 0.8 finds. Stems that travel between servers are of this kind. */
export function sharedStemOf(word: string, language: Language): string {
  return hasChangedStems(language) ? stemBy(undefined, word, language) : stemOf(word, language);
}

/** Stems a word by `own`, or else by Snowball 3. */
function stemBy(own: Stemmer | undefined, word: string, language: Language): string {
  if (word.length > STEMMED_BYTES_MAX || language === "chinese") return word;
  const stemmer = own ?? snowballOf(language);
  const stem = throughUnicode(word, (text) => stemmer.stem(text));
  // Some of Snowball's stemmers leave nothing of a word that is only an ending. All such words would match each other.
  return stem === "" && language !== "english" ? word : stem;
}

/** The fuel of one call of {@link stemOf}. */
export function stemFuelOf(language: Language): number {
  if (language === "chinese") return 0;
  return language === "english" ? 1 : 8;
}
