/** Chooses among the problems that the machines of `kv server --peers` report about their ensemble. */

import type { ServerStatus } from "../client/api.ts";

/** They come before all other problems, because no master can work without ZooKeeper. */
export function machineProblems(servers: readonly ServerStatus[]): { what: string; todo: string }[] {
  const replies = servers.flatMap(({ reply }) => reply ?? []);
  const newestFirst = replies.toSorted((a, b) => b.ringVersion - a.ringVersion);
  const problems = newestFirst.flatMap(({ machineProblem }) => machineProblem ?? []);
  // A machine that is cut off takes the others for lost. Its advice must not reach an operator who sees them serve.
  const isServed = replies.some(({ coordinator }) => coordinator === "connected");
  const first = problems.find(({ isWaiting }) => isWaiting !== isServed);
  return first === undefined ? [] : [{ what: first.what, todo: first.todo }];
}
