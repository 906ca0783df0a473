/** The calls of the C library that the meter needs. They block, so the meter has no event loop to disturb a count. */

if (Deno.build.os !== "linux") throw new Error("the meter needs Linux");

export const libc = Deno.dlopen("libc.so.6", {
  socket: { parameters: ["i32", "i32", "i32"], result: "i32" },
  connect: { parameters: ["i32", "buffer", "u32"], result: "i32" },
  setsockopt: { parameters: ["i32", "i32", "i32", "buffer", "u32"], result: "i32" },
  send: { parameters: ["i32", "buffer", "u32", "i32"], result: "i32" },
  recv: { parameters: ["i32", "buffer", "u32", "i32"], result: "i32" },
  open: { parameters: ["buffer", "i32"], result: "i32" },
  close: { parameters: ["i32"], result: "i32" },
  pread: { parameters: ["i32", "buffer", "usize", "usize"], result: "i32" },
  pwrite: { parameters: ["i32", "buffer", "usize", "usize"], result: "i32" },
  usleep: { parameters: ["u32"], result: "i32" },
  ptrace: { parameters: ["i32", "i32", "buffer", "buffer"], result: "i32" },
  waitpid: { parameters: ["i32", "buffer", "i32"], result: "i32" },
  dlopen: { parameters: ["buffer", "i32"], result: "pointer" },
  dlsym: { parameters: ["pointer", "buffer"], result: "usize" },
  clock_gettime: { parameters: ["i32", "buffer"], result: "i32" },
  getrusage: { parameters: ["i32", "buffer"], result: "i32" },
  sched_getcpu: { parameters: [], result: "i32" },
  sched_setaffinity: { parameters: ["i32", "u32", "buffer"], result: "i32" },
  sched_setscheduler: { parameters: ["i32", "i32", "buffer"], result: "i32" },
}).symbols;

const SCHED_BATCH = 3;
const CPUCLOCK_SCHED = 2;
const RUSAGE_CHILDREN = -1;
const timespec = new BigInt64Array(2);

export function cText(text: string): Uint8Array<ArrayBuffer> {
  return new TextEncoder().encode(`${text}\0`);
}

/** Undefined if the kernel has no clock with that ID. */
export function clockNs(id: number): bigint | undefined {
  if (libc.clock_gettime(id, timespec) < 0) return undefined;
  return timespec[0]! * 1_000_000_000n + timespec[1]!;
}

/** The CPU time of all threads of a process, in the kernel too. The clock's ID is that of `clock_getcpuclockid`. */
export function cpuUs(pid: number): number {
  const ns = clockNs(~pid << 3 | CPUCLOCK_SCHED);
  if (ns === undefined) throw new Error(`the process ${pid} has ended`);
  return Number(ns) / 1000;
}

/** The CPU time of this process's children that have ended. */
export function childrenCpuUs(): number {
  const usage = new BigInt64Array(18);
  libc.getrusage(RUSAGE_CHILDREN, usage);
  const [userSeconds, userUs, systemSeconds, systemUs] = usage;
  return Number((userSeconds! + systemSeconds!) * 1_000_000n + userUs! + systemUs!);
}

/**
 * Puts this thread, and all processes that it starts, on one core, where none preempts another when it wakes. A server
 * then finds all requests of a round at once, so its batches are the same in every round.
 */
export function takeTurnsOnOneCore(): void {
  const cores = new Uint8Array(128);
  const core = libc.sched_getcpu();
  cores[core >> 3] = 1 << (core & 7);
  const isSet = libc.sched_setaffinity(0, cores.length, cores) === 0 &&
    libc.sched_setscheduler(0, SCHED_BATCH, new Int32Array(1)) === 0;
  if (!isSet) throw new Error("the meter may not choose its core and its scheduling policy");
}
