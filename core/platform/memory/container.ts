/** Finds out how much memory the machine, or the container, gives this process. */

import CGROUP_LIMITS from "./cgroup_limits.sh" with { type: "text" };

let knownBytes: number | undefined;

/** The machine's memory, or the lowest limit of the process's control groups if that is less. */
export function containerBytes(): number {
  return knownBytes ??= Math.min(Deno.systemMemoryInfo().total, ...cgroupLimits());
}

function cgroupLimits(): number[] {
  const words = Deno.env.get("KV_MEMORY_LIMITS") ?? askShell();
  // Deno itself reads only the limit of the process's own group.
  const limits = [globalThis.process.constrainedMemory(), ...words.split(" ").map(Number)];
  return limits.filter((bytes) => bytes > 0);
}

/** A compiled kv has no start script that would have set the variable, but it may start programs. */
function askShell(): string {
  if (Deno.build.os !== "linux") return "";
  const args = ["-c", `${CGROUP_LIMITS}\necho "$KV_MEMORY_LIMITS"`];
  try {
    return new TextDecoder().decode(new Deno.Command("/bin/sh", { args }).outputSync().stdout);
  } catch (error) {
    if (error instanceof Deno.errors.NotFound || error instanceof Deno.errors.NotCapable) return "";
    throw error;
  }
}
