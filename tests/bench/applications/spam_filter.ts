/**
 * The statistics of a Bayesian spam filter, as with rspamd. Each token is a hash with a count for spam and one for ham.
 * A mail reads or writes all its tokens in one transaction, of hundreds to thousands of commands.
 */

import type { SeededRandom } from "../../sim/world/random.ts";
import { type Application, type Call, type Operation, times, transaction, zipf } from "./application.ts";

const CLASSES = ["spam", "ham"];
/** The tokens of successive mails. Every round has each length equally often. */
const MAIL_TOKENS = [200, 1200, 400, 3500, 300, 2000, 800, 1600];
/** The tokens that mails share, and the share of a mail's tokens that is among them. */
const COMMON = { tokens: 40_000, share: 0.25 };
const TTL_SECONDS = 90 * 86_400;
const CLIENTS = 8;

const commonToken = (rank: number) => `token:${(Math.imul(rank + 1, 0x2c1b3c6d) >>> 0).toString(36)}`;

function tokensOf(random: SeededRandom, mail: number): string[] {
  const draw = () =>
    random.chance(COMMON.share)
      ? commonToken(zipf(random, COMMON.tokens))
      : `token:${random.bytes(8).toHex()}`;
  const tokens = new Set<string>();
  while (tokens.size < MAIL_TOKENS[mail % MAIL_TOKENS.length]!) tokens.add(draw());
  return [...tokens];
}

function counting(token: string, kind: string, count: number): Call[] {
  return [["HINCRBY", token, kind, count], ["EXPIRE", token, TTL_SECONDS]];
}

function classifying(tokens: readonly string[]): Operation {
  return [
    [["HGETALL", "mails:learned"]],
    ...CLASSES.map((kind) => transaction(tokens.map((token) => ["HGET", token, kind]))),
  ];
}

function scan(random: SeededRandom, mail: number): Operation {
  return [...classifying(tokensOf(random, mail)), [["HINCRBY", "mails:scanned", random.pick(CLASSES), 1]]];
}

function learn(random: SeededRandom, mail: number): Operation {
  const tokens = tokensOf(random, mail);
  const kind = random.pick(CLASSES);
  const digest = random.bytes(16).toHex();
  return [
    [["SISMEMBER", "mails:digests", digest]],
    ...classifying(tokens),
    transaction([...tokens.flatMap((token) => counting(token, kind, 1)), [
      "HINCRBY",
      "mails:learned",
      kind,
      1,
    ]]),
    [["SADD", "mails:digests", digest]],
  ];
}

export function spamFilter(): Application {
  return {
    rounds: 9,
    data: (random) =>
      times(COMMON.tokens, (rank) => counting(commonToken(rank), random.pick(CLASSES), 1 + random.below(50)))
        .flat(),
    tasks: [
      { title: "spam filter: scanning a mail", operations: 2 * MAIL_TOKENS.length, operation: scan },
      { title: "spam filter: learning a mail", operations: MAIL_TOKENS.length, operation: learn },
      {
        title: `spam filter: learning a mail, ${CLIENTS} at once`,
        operations: MAIL_TOKENS.length,
        clients: CLIENTS,
        timeout: { client: "rspamd 3.4", seconds: 0.5, size: CLIENTS, unit: "mails at once" },
        operation: learn,
      },
    ],
  };
}
