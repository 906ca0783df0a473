/** Finds out how much memory the machine, or the container, gives this process. */

import CGROUP_LIMITS from "./cgroup_limits.sh" with { type: "text" };
import { askShell } from "../shell.ts";

let knownBytes: number | undefined;

/** The machine's memory, which all its containers share. */
export function hostBytes(): number {
  return Deno.systemMemoryInfo().total;
}

/** The machine's memory, or the lowest limit of the process's control groups if that is less. */
export function containerBytes(): number {
  return knownBytes ??= Math.min(hostBytes(), ...cgroupLimits());
}

function cgroupLimits(): number[] {
  const words = Deno.env.get("KV_MEMORY_LIMITS") ?? limitsFromShell();
  // Deno itself reads only the limit of the process's own group.
  const limits = [globalThis.process.constrainedMemory(), ...words.split(" ").map(Number)];
  return limits.filter((bytes) => bytes > 0);
}

/**
 * Reads the memory limits of the process's control groups with a shell. A compiled kv has no start script that would
 * have set KV_MEMORY_LIMITS.
 */
function limitsFromShell(): string {
  if (Deno.build.os !== "linux") return "";
  return askShell(`kv_process=$PPID\n${CGROUP_LIMITS}\necho "$KV_MEMORY_LIMITS"`) ?? "";
}
