/** Random callers at every listener of real servers. A seed decides what they send; the servers' timing is their own. */

import { fuzz } from "../../unit/fuzz.ts";
import { assertRunning, TARGETS } from "../strays/ports.ts";
import { randomVisit } from "../strays/visits.ts";

/** The callers of one case, which arrive together. They are more than the handshakes that a port runs at once. */
const CALLERS = 48;

for (const { name, options, start } of TARGETS) {
  Deno.test(`listeners fuzz: no caller harms ${name}`, options, async () => {
    await using stack = new AsyncDisposableStack();
    const target = await start(stack);
    await fuzz(50, async (random) => {
      // the gRPC ports have the most code behind them.
      const own = target.ports.filter(({ protocols }) => protocols.includes("grpc"));
      const port = random.pick(random.chance(0.4) ? own : target.ports);
      const visits = Array.from(
        { length: CALLERS },
        (_, i) => randomVisit(port, target.identity, random.fork(`${i}`)),
      );
      // The log of a server that has ended says more than a refused connection.
      await Promise.all(visits).finally(() => assertRunning(target));
    });
    await target.serves();
  });
}
