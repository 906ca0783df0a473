/** Parses a query by the precedence of its operators, which is all that the two dialects differ in here. */

import { type Field, fieldNamed, suffixFieldsOf } from "../definition.ts";
import { stopWordsOf } from "../index/search_index.ts";
import {
  CHINESE_BYTES_MAX,
  DEPTH_MAX,
  FUZZY_BYTES_MAX,
  FUZZY_EDITS_MAX,
  PHRASE_WORDS_MAX,
} from "../limits.ts";
import { wordsOf } from "../index/word_reader.ts";
import { escaped, folded } from "../text.ts";
import { amountOf, countOf, refuse, shown, syntaxError, unsupported } from "../words.ts";
import { checkEmpty, Clauses, type Setting, setVectorOption } from "./clauses.ts";
import { affixForm, type Token } from "./lexer.ts";
import type { Node, Query, Term } from "./tree.ts";

/**
 * How tightly each token binds, by dialect. An operand goes on while the next token binds more tightly than the
 * operator before it. In dialect 1 that depends on how the next operand begins: `-x y` negates both words, and `@t:x
 * @u:y` has two fields side by side. In dialect 2, `-x y` negates one word, unless the second is a number, a parameter,
 * a pattern or a fuzzy word.
 */
const PRECEDENCE = {
  1: { "~": 1, '"': 2, "-": 3, number: 4, term: 5, special: 5, "(": 6, field: 7, and: 8, "|": 9, "=>": 10 },
  2: { "|": 1, '"': 2, term: 2, "(": 2, "~": 3, "-": 3, field: 3, and: 3, number: 4, special: 4, "=>": 10 },
} as const;

/** Parses the query of FT.SEARCH or FT.AGGREGATE. */
export function parseQuery(query: string, setting: Setting): Query {
  return new Parser(query, setting).query();
}

/** Joins two operands. A stop word is no operand, and stands as undefined. */
function joined(type: "and" | "or", left: Node | undefined, right: Node | undefined): Node | undefined {
  if (left === undefined || right === undefined) return left ?? right;
  const isOpen = left.type === type && (left.type !== "and" || Object.keys(left.proximity).length === 0);
  if (isOpen && "children" in left) {
    left.children.push(right);
    return left;
  }
  return type === "or" ? { type, children: [left, right] } : { type, children: [left, right], proximity: {} };
}

function isText(node: Node | undefined): boolean {
  if (node === undefined || node.type === "text") return true;
  if ("children" in node) return node.children.every(isText);
  return "child" in node && node.type !== "within" && isText(node.child);
}

class Parser extends Clauses {
  #depth = 0;
  /** The size of the Chinese text that has been cut into words. */
  #chineseBytes = 0;
  /** The TEXT fields that the innermost `@field:` names. */
  #fields: readonly Field[] | undefined;

  query(): Query {
    const isEmpty = this.peek().kind === "end";
    const root = isEmpty ? undefined : this.#everything() ?? this.#expression(0);
    let nearest: Query["nearest"];
    if (this.accept("=>")) {
      this.expect("[");
      nearest = this.nearest();
    }
    if (this.peek().kind !== "end") syntaxError(this.peek());
    const aliases = new Set<string>();
    for (const { alias } of this.probes) {
      if (alias === undefined) continue;
      if (fieldNamed(this.setting.definition, alias)) {
        refuse(`Property ${shown(alias)} already exists in schema`);
      }
      if (aliases.has(alias)) refuse(`Property ${shown(alias)} specified more than once`);
      aliases.add(alias);
    }
    // As in Redis, a filter of stop words alone does not restrict KNN.
    return { root: root ?? { type: nearest === undefined ? "none" : "all" }, nearest, probes: this.probes };
  }

  /**
   * Parses a `*` in any number of parentheses, which can only be the whole query. Returns undefined if that is not
   * next.
   */
  #everything(): Node | undefined {
    let depth = 0;
    while (this.isAt("(", depth)) depth++;
    if (!this.isAt("*", depth)) return undefined;
    for (let i = 0; i <= depth; i++) this.next();
    for (let i = 0; i < depth; i++) this.expect(")");
    return { type: "all" };
  }

  /** How tightly the next token binds; 0 if it cannot go on with an expression. */
  #binding(): number {
    const { kind, text, form, isName } = this.peek();
    const table: Readonly<Record<string, number>> = PRECEDENCE[this.setting.dialect];
    if (this.isAt("=>") && this.isAt("[", 1)) return 0;
    if (isName || form !== "word" || this.isAt("%")) return table.special!;
    if (kind === "quoted") return table.term!;
    return table[kind === "symbol" ? text : kind] ?? 0;
  }

  #descend(): void {
    if (++this.#depth > DEPTH_MAX) refuse(`a query nests at most ${DEPTH_MAX} levels`);
  }

  #expression(above: number): Node | undefined {
    const depth = this.#depth;
    this.#descend();
    const table = PRECEDENCE[this.setting.dialect];
    let node = this.#operand();
    let isCompound = false;
    // This counts the alternatives, for as long as all are text without a field.
    let words = isText(node) ? 1 : -Infinity;
    while (this.#binding() > above) {
      const former = node;
      if (this.accept("=>")) node = this.#withAttributes(node);
      else {
        const type = this.accept("|") ? "or" : "and";
        if (type === "or" && words >= 2 && this.setting.dialect === 2) this.#checkNoField();
        const right = this.#expression(type === "or" ? table["|"] : table.and);
        if (!isText(right)) words = -Infinity;
        else if (type === "or") words++;
        node = joined(type, node, right);
        isCompound = true;
      }
      if (node !== former) this.#descend();
    }
    // Before KNN, it would be unclear whether the filter is the last operand or all of them.
    if (isCompound && this.isAt("=>")) syntaxError(this.peek());
    this.#depth = depth;
    return node;
  }

  /**
   * Refuses a field as the next operand. Redis' grammar has no rule for `x | y | @f:z`, although it has one for `(x |
   * y) | @f:z`.
   */
  #checkNoField(): void {
    let ahead = 0;
    while (this.isAt("(", ahead) || this.isAt("-", ahead) || this.isAt("~", ahead)) ahead++;
    if (this.peek(ahead).kind !== "field") return;
    refuse(
      `Syntax error at offset ${this.peek(ahead).offset}: put the words before this \`|\` in parentheses`,
    );
  }

  #operand(): Node | undefined {
    const table = PRECEDENCE[this.setting.dialect];
    if (this.isAt("(", 1) && this.acceptKeyword("ISMISSING")) return this.#missing();
    const token = this.next();
    if (token.kind === "field") return this.#field(token);
    if (token.kind === "quoted" && token.form === "word") {
      return this.#phrase(this.#wordsOf(token.text), token);
    }
    if (token.kind !== "symbol") return this.#words(token);
    if (token.text === "%") return this.#fuzzy();
    if (token.text === "-" || token.text === "~") {
      const child = this.#expression(table[token.text]);
      return child && { type: token.text === "-" ? "not" : "optional", child };
    }
    if (token.text === '"' && this.setting.dialect === 1) return this.#plainPhrase();
    if (token.text !== "(") syntaxError(token);
    const node = this.#expression(0);
    this.expect(")");
    return node;
  }

  /**
   * Parses a term, and in dialect 1 also the plain words after it. There they are one operand, which binds more tightly
   * than any operator.
   */
  #words(first: Token): Node | undefined {
    const isPlain = ({ kind, form }: Token) => (kind === "term" || kind === "number") && form === "word";
    let node = this.#term(first);
    if (this.setting.dialect === 2 || !isPlain(first)) return node;
    while (isPlain(this.peek())) node = joined("and", node, this.#term(this.next()));
    return node;
  }

  #term(token: Token): Node | undefined {
    const { form } = token;
    const text = folded(this.termOf(token));
    const { definition } = this.setting;
    const mayBeStopWord = form === "word" && !token.isName && token.kind !== "number";
    if (mayBeStopWord && stopWordsOf(definition).has(text)) return undefined;
    if (text === "") {
      checkEmpty(this.#fields ?? definition.fields.filter(({ type }) => type === "TEXT"));
      // Behind a tag list, Redis asks the TAG fields too.
      if (this.tagFields.size > 0) checkEmpty([...this.tagFields]);
    }
    if (form === "suffix" || form === "infix") {
      const declared = suffixFieldsOf(definition);
      const isCovered = this.#fields?.every((field) => declared.includes(field)) ?? true;
      if (declared.length > 0 && !isCovered) {
        refuse("Contains query on fields without WITHSUFFIXTRIE support");
      }
    }
    if (form === "wildcard" || !this.#isChinese(text)) return { type: "text", term: { form, text } };
    return this.#chineseTerm(text, form);
  }

  /** Whether a term may consist of several words without blanks. */
  #isChinese(text: string): boolean {
    return this.setting.language === "chinese" && /[\x80-\xff]/.test(text);
  }

  /** Makes the intersection of a Chinese term's words. A star at either end applies to the word next to it. */
  #chineseTerm(text: string, form: Term["form"]): Node | undefined {
    const words = this.#wordsOf(escaped(text));
    let node: Node | undefined;
    for (const [i, word] of words.entries()) {
      const isSuffix = i === 0 && (form === "suffix" || form === "infix");
      const isPrefix = i === words.length - 1 && (form === "prefix" || form === "infix");
      const term = { form: affixForm(isPrefix, isSuffix), text: word };
      if (term.form === "word" && stopWordsOf(this.setting.definition).has(word)) continue;
      node = joined("and", node, { type: "text", term });
    }
    return node;
  }

  /** Cuts a text into words, as that of a document in the query's language would be. */
  #wordsOf(text: string): string[] {
    if (this.#isChinese(text)) this.#chineseBytes += text.length;
    if (this.#chineseBytes > CHINESE_BYTES_MAX) {
      refuse(`a query has at most ${CHINESE_BYTES_MAX} bytes of Chinese`);
    }
    return [...wordsOf(text, this.setting.language)];
  }

  /** Parses what follows the first `%` of a fuzzy word. That may be a stop word. */
  #fuzzy(): Node {
    let edits = 1;
    while (edits < FUZZY_EDITS_MAX && this.accept("%")) edits++;
    const token = this.next();
    if (token.form !== "word" || token.kind === "quoted") syntaxError(token);
    const text = this.termOf(token);
    if (text.length > FUZZY_BYTES_MAX) refuse(`a fuzzy word has at most ${FUZZY_BYTES_MAX} bytes`);
    for (let i = 0; i < edits; i++) this.expect("%");
    const matchesEmpty = this.setting.dialect > 1 && text.length <= edits;
    return { type: "text", term: { form: "fuzzy", text: folded(text), edits, matchesEmpty } };
  }

  /** Parses what follows the opening quote in dialect 1, where a stop word may come only behind two other words. */
  #plainPhrase(): Node | undefined {
    const words: string[] = [];
    const first = this.peek();
    do {
      const token = this.next();
      const word = folded(this.valueOf(token));
      const isStopWord = token.kind !== "number" && stopWordsOf(this.setting.definition).has(word);
      if (token.form !== "word" || (isStopWord && words.length < 2)) syntaxError(token);
      if (isStopWord) continue;
      words.push(...this.#isChinese(word) ? this.#wordsOf(escaped(word)) : [word]);
    } while (!this.accept('"'));
    return this.#phrase(words, first);
  }

  #phrase(words: readonly string[], token: Token): Node | undefined {
    if (token.text === "") return this.#term(token);
    if (words.length > PHRASE_WORDS_MAX) refuse(`a phrase has at most ${PHRASE_WORDS_MAX} words`);
    const children = words.map((text): Node => ({ type: "text", term: { form: "exact", text } }));
    if (children.length <= 1) return children[0] ?? { type: "none" };
    return { type: "and", children, proximity: { slop: 0, isInOrder: true } };
  }

  #missing(): Node {
    this.expect("(");
    const token = this.next();
    if (token.kind !== "field") syntaxError(token);
    const field = fieldNamed(this.setting.definition, token.text) ?? this.fieldOf(token)!;
    if (!field.flags.includes("INDEXMISSING")) {
      refuse(`'ismissing' requires defining the field ${shown(field.name)} with 'INDEXMISSING'`);
    }
    this.expect(")");
    return { type: "missing", field };
  }

  #field(first: Token): Node | undefined {
    const names = [first];
    while (this.accept("|")) names.push(this.next());
    if (names.length === 1 && !this.isAt(":")) return this.comparison(first);
    this.expect(":");
    if (names.length === 1 && this.accept("{")) return this.tags(first);
    if (names.length === 1 && this.accept("[")) return this.range(first);
    const fields = names.flatMap((name) => this.fieldOf(name, "TEXT") ?? []);
    const outer = this.#fields;
    this.#fields = fields;
    const child = this.#expression(PRECEDENCE[this.setting.dialect].field);
    this.#fields = outer;
    return child && { type: "within", fields, child };
  }

  #withAttributes(node: Node | undefined): Node | undefined {
    let inner = node;
    while (inner?.type === "within" || inner?.type === "weighted") inner = inner.child;
    let weight: number | undefined;
    for (const [name, value] of this.attributes()) {
      const proximity = inner?.type === "and" ? inner.proximity : {};
      if (name === "weight") weight = amountOf(value, "$weight");
      else if (name === "slop") proximity.slop = value === "-1" ? Infinity : countOf(value, "$slop");
      else if (name === "inorder") proximity.isInOrder = booleanOf(value, "$inorder");
      else if (name === "phonetic") {
        if (booleanOf(value, "$phonetic")) unsupported("$phonetic");
      } else if (inner?.type === "radius") setVectorOption(inner.probe, name, value);
      else refuse(`Invalid attribute ${shown(name)}`);
    }
    if (node === undefined || weight === undefined) return node;
    return { type: "weighted", weight, child: node.type === "weighted" ? node.child : node };
  }
}

function booleanOf(text: string, what: string): boolean {
  if (!/^(true|false|0|1)$/i.test(text)) refuse(`${what} needs true or false, not ${shown(text)}`);
  return /^(true|1)$/i.test(text);
}
