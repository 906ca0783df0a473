/** The limits on definitions and queries. Beyond one, a command is refused: no answer is ever cut short. */

/** An index has at most this many fields. */
export const FIELDS_MAX = 1024;
/** A vector has at most this many elements. */
export const DIMENSIONS_MAX = 32_768;
/** A query or an expression has at most this many bytes, without its parameters. */
export const QUERY_BYTES_MAX = 1 << 20;
/** A query or an expression has at most this many tokens: words, tags, operators and brackets. */
export const TOKENS_MAX = 32_768;
/** A query or an expression nests at most this deep. */
export const DEPTH_MAX = 256;
/** A phrase has at most this many words. */
export const PHRASE_WORDS_MAX = 1024;
/** A fuzzy word allows at most this many edits. */
export const FUZZY_EDITS_MAX = 3;
/** A fuzzy word has at most this many bytes. */
export const FUZZY_BYTES_MAX = 1024;
/** The words and phrases of a Chinese query have at most this many bytes, since cutting them cannot pause. */
export const CHINESE_BYTES_MAX = 16 << 10;
/** The tags of HIGHLIGHT add at most this many bytes to a reply. */
export const HIGHLIGHT_BYTES_MAX = 16 << 20;
/** A list, such as that of PREFIX, RETURN or INKEYS, has at most this many words. */
export const LIST_MAX = 32_768;
/** An aggregation has at most this many stages. */
export const STAGES_MAX = 256;
/** The prefixes, suffixes, patterns and fuzzy words of a query stand for at most this many terms in one slot. */
export const EXPANSIONS_MAX = 200_000;
/** LIMIT, KNN and FT.TAGVALS reach at most this many rows, and an aggregation holds at most this many rows or groups. */
export const ROWS_MAX = 1_000_000;
/** A node keeps at most this many cursors for one index. */
export const CURSORS_MAX = 128;
/** A cursor expires after this time without a read. As in Redis, a longer MAXIDLE is lowered to it. */
export const CURSOR_IDLE_MS_MAX = 300_000;
/** A function of an expression makes a text of at most this many bytes. */
export const COMPUTED_BYTES_MAX = 1 << 20;
/** Indexing one document may take this share of the node's memory budget. A larger one stays out of the index. */
export const DOCUMENT_SHARE = 1 / 16;
