/** Deno's own cache, which a kv from source uses. */

/** Resolves with the directory in which Deno has its caches. */
export async function denoDirectory(): Promise<string> {
  const { stdout } = await new Deno.Command(Deno.execPath(), { args: ["info", "--json", "--no-config"] })
    .output();
  return JSON.parse(new TextDecoder().decode(stdout)).denoDir;
}
