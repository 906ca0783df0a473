/** Installs what the chosen jobs need, and explains the skips that remain. */

import type { Result } from "./execute.ts";
import { DENO, filesOf, type Job, PROJECT, textOf } from "./jobs.ts";
import { declaredTools, isAvailable, lackOf, type ToolName, TOOLS } from "./tools.ts";

type Runnable = Pick<Job, "run">;

/** The tools that the tests of these jobs ask for. */
export function toolsOf(jobs: readonly Runnable[]): ToolName[] {
  return declaredTools(jobs.map(textOf).join("\n"));
}

/** Only root on a system with apt gets Debian's packages. Returns the tools that are still missing. */
export function provision(jobs: readonly Runnable[]): ToolName[] {
  // Fetched now, they do not count against a test's timeout. If this fails, so do the tests.
  if (jobs.some((job) => /\bstartLibraries\(/.test(textOf(job)))) {
    shell('"$@"', DENO, "install", "--quiet", "--config", `${PROJECT}/tests/e2e/redis/deno.json`);
  }
  // The stage "build" provides "packed".
  const missing = toolsOf(jobs).filter((name) => name !== "packed" && !isAvailable(name));
  for (const conda of missing.flatMap((name) => TOOLS[name].conda ?? [])) {
    const create = 'micromamba create --quiet --yes --override-channels --channel conda-forge --prefix "$@"';
    // It would replace an environment that the user has named.
    shell(
      `command -v micromamba >/dev/null && test ! -e "$1/bin" && ${create}`,
      conda.directory,
      ...conda.packages,
    );
  }
  if (Deno.uid() !== 0 || !shell("command -v apt-get >/dev/null")) {
    return missing.filter((name) => !isAvailable(name));
  }
  const packages = [...new Set(missing.flatMap((name) => TOOLS[name].packages ?? []))]
    .filter((name) => !shell('dpkg -s "$1" 2>/dev/null | grep -q "ok installed"', name));
  if (packages.length > 0) install(packages);
  return missing.filter((name) => !isAvailable(name));
}

function install(packages: readonly string[]): void {
  const log = Deno.makeTempFileSync({ prefix: "kv-apt-", suffix: ".log" });
  console.error(`test: installing ${packages.join(" ")} with apt-get (once); its output is in ${log}`);
  // With this run level the packages start no services, except under systemd. The timeout is for another apt, as at
  // boot.
  const apt = "LC_ALL=C DEBIAN_FRONTEND=noninteractive RUNLEVEL=1 apt-get -qq -o DPkg::Lock::Timeout=300";
  const logged = (script: string, words: readonly string[]) =>
    shell(`exec >>"$1" 2>&1; shift; ${script}`, log, ...words);
  if (!logged(`${apt} update && ${apt} install -y --no-install-recommends "$@"`, packages)) {
    console.error(`test: apt-get could not install ${packages.join(" ")}: see ${log}`);
  }
  // Only the packages that this run has added, with their dependencies. The machine's own services stay as they are.
  const added = Deno.readTextFileSync(log).matchAll(/^Selecting previously unselected package (\S+)\.\s*$/gm);
  if (!logged(DISABLE_SERVICES, Array.from(added, (match) => match[1]!))) {
    console.error(`test: a service that was installed may be running, or start at the next boot: see ${log}`);
  }
}

/**
 * A script that stops the services of the given packages, and keeps them from starting at boot. A Redis would take
 * kv's port.
 */
const DISABLE_SERVICES = `
code=0
for package; do
  for file in $(dpkg -L "$package"); do
    case $file in
      /etc/init.d/*) update-rc.d "\${file##*/}" disable || code=1 ;;
      */systemd/system/*@.service) ;;
      */systemd/system/*.service)
        rm -f "/etc/systemd/system/multi-user.target.wants/\${file##*/}" || code=1
        if [ -d /run/systemd/system ]; then
          systemctl stop "\${file##*/}" || code=1
        fi
        ;;
    esac
  done
done
exit $code`;

/** Whether the script succeeds. All its output goes to standard error. */
function shell(script: string, ...words: string[]): boolean {
  const args = ["-c", `exec >&2; ${script}`, "sh", ...words];
  return new Deno.Command("sh", { args, stdin: "null", stderr: "inherit" }).outputSync().success;
}

/** Lines that name each missing tool, how to get it, and the files that skipped tests for want of it. */
export function explainSkips(results: readonly Result[], missing: readonly ToolName[]): string[] {
  const candidates = new Set(results.filter(({ skipped }) => skipped > 0).flatMap(({ job }) => filesOf(job)));
  return missing.flatMap((tool) => {
    const files = [...candidates].filter((file) => toolsOf([{ run: { files: [file] } }]).includes(tool));
    return files.length === 0 ? [] : [lackOf(tool), ...files.sort().map((file) => `  ${file}`)];
  });
}
