/**
 * The function of the standard library's `fs` that kv uses, over Deno's own calls: the npm edition of the library has no
 * `fs`. With `jsr:@std/fs` in deno.json this file can go.
 */

/** Whether anything exists at the path. A path that may not be examined counts as existing, so that its use says why. */
export function existsSync(path: string): boolean {
  try {
    Deno.statSync(path);
    return true;
  } catch (error) {
    return !(error instanceof Deno.errors.NotFound || error instanceof Deno.errors.NotADirectory);
  }
}
