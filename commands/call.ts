/** `kv call`: runs one of Redis' commands on data. */

import { clientFlags, type Command, ExitCode, outputFlag } from "./framework/command.ts";
import { bytesOf } from "./framework/io.ts";
import { databaseFlag, databaseOf } from "./keyspace/stored.ts";
import { readBinary } from "../core/platform/bytes.ts";

export const callCommand: Command = {
  summary: "run a Redis command on data",
  usage: "call COMMAND [ARGUMENT...] [flags]",
  description: `Runs a command of Redis on keys of any type, with your own login. It needs no Redis port.
kv call help lists the commands, and kv call help COMMAND explains one. Commands about one server or
one connection are refused, such as INFO, CONFIG, MULTI and SUBSCRIBE.

It prints a string or a number as it is, (nil) for no value, and a line for each item of an array.
A nested array takes one line, as does any array in a script: ["a", 1]. With --output json it prints
{"reply"}, in which a string that is not UTF-8 is {"base64"}. An error goes to standard error.`,
  examples: ["kv call hset user:7 name Ada", "kv call lrange queue 0 -1 --db 1", "kv call help zadd"],
  arity: [1, Infinity],
  flags: [...clientFlags, outputFlag, databaseFlag],
  completions: async (args) => (await import("./call/table.ts")).wordsAfter(args),
  async run(context) {
    const { io, args, flags } = context;
    // Help and completion load every command, and must not load the front end with it.
    const { commandToCall, helpOn } = await import("./call/table.ts");
    if (args[0]!.toLowerCase() === "help") {
      io.out(helpOn(args.slice(1)));
      return ExitCode.done;
    }
    const { isRead } = commandToCall(args, io.isLineByLine === true);
    const db = databaseOf(flags) ?? 0;
    const { runRedisCommand } = await import("../core/frontend/embedded.ts");
    const { printReply } = await import("./call/reply.ts");
    const words = args.map((word) => readBinary(bytesOf(word)));
    const reply = await runRedisCommand(await context.connect(), db, words).catch((error) => {
      if (isRead) io.signal?.throwIfAborted();
      throw error;
    });
    await printReply(context, reply, isRead);
    return ExitCode.done;
  },
};
