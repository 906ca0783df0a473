/** A node's surveys of front ends that are slow, leave, or belong to other users. */

import { assertEquals, assertRejects } from "@std/assert";
import { TestClock } from "../fixtures/clock.ts";
import { UserRights } from "../../../core/acl/rights.ts";
import { userWith } from "../../../core/acl/rules.ts";
import { Surveys } from "../../../core/node/redis/surveys.ts";
import { type Caller, MEMBER } from "../../../core/platform/ports.ts";
import { Question } from "../../../proto/gen/kv/v1/survey.ts";

function world() {
  const clock = new TestClock();
  const surveys = new Surveys(clock);
  /** Returns its stream. Calling that answers the last question with itself. */
  const attendee = (caller: Caller) => {
    let answer: Uint8Array | undefined;
    const stream = (): void =>
      surveys.attend(
        stream,
        caller,
        { frontEnd: "", address: "", user: "root", answer },
        (asked) => answer = asked,
      );
    stream();
    return stream;
  };
  const ask = async (caller: Caller, question: number) =>
    (await surveys.ask({}, caller, Uint8Array.of(question)))[0].map(({ user, answer }) =>
      `${user} ${answer ?? "-"}`
    );
  return { clock, surveys, attendee, ask };
}

Deno.test("surveys: a user reaches only that user's routers, which cannot take another name", async () => {
  const { attendee, ask } = world();
  const ann = new UserRights(userWith("ann", ["~ann:*", "+@admin"]));
  const ofRoot = attendee(MEMBER);
  const ofAnn = attendee(ann);
  const answers = [ask(ann, 1), ask(MEMBER, 2)];
  for (const answer of [ofRoot, ofAnn, ofAnn]) answer();
  assertEquals(await Promise.all(answers), [["ann 1"], ["root 2", "ann 2"]]);
  const denied = new UserRights(userWith("app", ["~*", "+@all", "-@admin"]));
  await assertRejects(() => ask(denied, 3), Error, "neither SLOWLOG GET nor MONITOR");
});

Deno.test("surveys: a silent front end holds up one survey, and its late answer is taken for no other", async () => {
  const { clock, surveys, attendee, ask } = world();
  const stream = attendee(MEMBER);
  const first = ask(MEMBER, 1);
  clock.advance(1000);
  assertEquals([await first, await ask(MEMBER, 2)], [["root -"], ["root -"]]);
  stream();
  const third = ask(MEMBER, 3);
  const fourth = ask(MEMBER, 4);
  stream();
  surveys.remove(stream);
  assertEquals([await third, await fourth, await ask(MEMBER, 5)], [["root 3"], ["root -"], []]);
});

Deno.test("surveys: a command needs its right, and only the script cache is shared with other users", async () => {
  const { clock, surveys, attendee } = world();
  const ops = new UserRights(userWith("ops", ["~*", "+monitor", "+client|kill", "+evalsha"]));
  for (const caller of [MEMBER, ops]) attendee(caller);
  const reached = async (title: string) => {
    const question = Question.encode({ monitor: "", call: { frontEnd: "", title, words: [] } }).finish();
    const asked = surveys.ask({}, ops, question);
    clock.advance(1000);
    return (await asked)[0].map(({ user }) => user);
  };
  assertEquals([await reached("client|kill"), await reached("evalsha")], [["ops"], ["root", "ops"]]);
  for (const title of ["script|flush", "client|list"]) {
    await assertRejects(() => reached(title), Error, "may not run");
  }
});

Deno.test("surveys: a pause or a setting needs the right to its command", async () => {
  const users = [userWith("app", ["~*", "+@all", "-@admin"]), {
    name: "ann",
    admin: false,
    tokenHash: "",
    rules: [],
  }];
  for (const title of ["client|pause", "client|unpause", "config|set", "config|resetstat"]) {
    const question = Question.encode({ monitor: "", call: { frontEnd: "", title, words: [] } }).finish();
    for (const user of users) {
      await assertRejects(
        async () => await world().surveys.ask({}, new UserRights(user, "redis"), question),
        Error,
        "may not run",
      );
    }
  }
});
