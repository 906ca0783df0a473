/** `kv master`: runs a master until a signal stops it. */

import { archiverOf, checkArchiveIsEmpty } from "../core/host/archiver.ts";
import { type Command, flag, serverFlags } from "./framework/command.ts";
import { ignoringOutputErrors } from "./framework/io.ts";
import { announceMaster } from "./process/announce.ts";
import { serve, serverOptions } from "./process/serve.ts";

export const masterCommand: Command = {
  summary: "run a master",
  usage: "master [flags]",
  description:
    `Runs a master. Masters run failovers, and manage joins and removals. One is active, and the others
wait to take over. It prints "waiting master ADDR" when it listens, and "ready master ADDR" when it
has become the active one. SIGINT, SIGTERM or SIGHUP stops it.`,
  examples: ["kv master --addr :9666", "kv master --addr :9667 --cfg cfg.yaml"],
  flags: [
    flag(
      "addr ADDR",
      "the address of this server; :9666 is port 9666 of this machine, HOST: takes a free port",
      { default: ":9666" },
    ),
    flag(
      "data DIR",
      "where to keep the servers' secret if the cluster has a password (default: below ~/.local/state/kv/masters)",
      { isRare: true },
    ),
    ...serverFlags,
  ],
  async run(context) {
    const { Master } = await import("../core/master/master.ts");
    const options = await serverOptions(context, "master");
    const master = new Master({
      ...options,
      renewSecret: options.rotateSecret,
      archiver: await archiverOf(context.config, options.world),
      checkFounding: () => checkArchiveIsEmpty(context.config, "master"),
    });
    return await serve(master, context, options, async (tasks) => {
      await master.start();
      announceMaster(master, ignoringOutputErrors(context.io));
      const { world, config, credentials } = options;
      if (credentials?.configured === undefined) return;
      const { connectAsServer } = await import("../core/host/separate_login.ts");
      const { announceMasterPassword } = await import("../core/server/separate_password.ts");
      const connect = () => connectAsServer(master.address, config, credentials);
      tasks.push(announceMasterPassword({ ...world, connect }, credentials));
    });
  },
};
