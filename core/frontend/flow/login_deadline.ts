/** Closes a connection that has not logged in, when others need its place. */

import { CROWDED_SHARE } from "../limits.ts";
import { ClientSession } from "../session.ts";
import type { Cancel } from "../../platform/ports.ts";
import type { Requests } from "../requests.ts";

/** Closes a connection if AUTH is overdue and `maxclients` is nearly reached. Proxies may log in late. */
export class LoginDeadline {
  #cancel: Cancel;

  constructor(private readonly session: ClientSession, private readonly requests: Requests) {
    this.#cancel = this.#checkLater();
  }

  close(): void {
    this.#cancel();
  }

  #checkLater(): Cancel {
    const { session, session: { server } } = this;
    const { authenticationMs } = server.limits;
    return server.world.clock.after(authenticationMs, () => {
      if (session.isAuthenticated || session.isSubscribed) return;
      const isLoggingIn = server.loading !== undefined && this.requests.waiting !== undefined;
      const isCrowded = server.sessions.size >= CROWDED_SHARE * server.limits.connections;
      if (isLoggingIn || !isCrowded) this.#cancel = this.#checkLater();
      else session.link.evict(`no AUTH within ${authenticationMs / 1000} s, and connections are scarce`);
    });
  }
}
