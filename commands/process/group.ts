/** Waits for the end of a process group. Nothing reports that, so the group is polled. */

import { systemClock } from "../../core/platform/system.ts";

const POLL_MS = 50;
/** A search for zombies starts processes, so only one poll in this many makes one. */
const POLLS_PER_SEARCH = 20;

interface Member {
  readonly pid: string;
  readonly isZombie: boolean;
}

/** Resolves when no process of the group runs any more, or `signal` has aborted. */
export async function untilGroupEnds(group: number, signal?: AbortSignal): Promise<void> {
  for (let polls = 1; !signal?.aborted && exists(group); polls++) {
    if (polls % POLLS_PER_SEARCH === 0 && await hasOnlyZombies(group)) return;
    await systemClock.sleep(POLL_MS);
  }
}

function exists(group: number): boolean {
  try {
    Deno.kill(-group, 0);
    return true;
  } catch (error) {
    // Otherwise the processes are another user's, as under sudo.
    return !(error instanceof Deno.errors.NotFound);
  }
}

/** A zombie keeps its group in existence, and stays for ever in a container whose first process reaps no orphans. */
async function hasOnlyZombies(group: number): Promise<boolean> {
  const members = await membersOf(group);
  if (members.length === 0 || !members.every(({ isZombie }) => isZombie)) return false;
  // A member may have started another one during the search, and ended.
  return (await membersOf(group)).every(({ pid }) => members.some((zombie) => zombie.pid === pid));
}

/** Lists the group's processes, or none on a system without `/proc` or a shell. */
async function membersOf(group: number): Promise<Member[]> {
  let stats: string;
  try {
    // Through cat: Deno reads /proc only with --allow-all.
    const search = new Deno.Command("/bin/sh", { args: ["-c", "cat /proc/[0-9]*/stat"], stderr: "null" });
    stats = new TextDecoder().decode((await search.output()).stdout);
  } catch {
    return [];
  }
  return stats.split("\n").flatMap((stat) => {
    // The fields of proc_pid_stat(5), from the third.
    const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    const [state, , itsGroup] = fields;
    // A process also has the state Z if only its first thread has ended.
    const threads = Number(fields[17]);
    return Number(itsGroup) === group
      ? { pid: stat.split(" ", 1)[0]!, isZombie: state === "Z" && threads <= 1 }
      : [];
  });
}
