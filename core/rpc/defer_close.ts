/** A workaround for a crash in Deno's `node:http2`. */

import type { Http2Session } from "node:http2";

/**
 * Makes this session close in the next turn of the event loop. On GOAWAY, `node:http2` closes the session inside the
 * callback for that frame. Deno 2.9.6 (denoland/deno#36788) then frees memory that its native code still uses, and the
 * process may crash. Every gRPC peer sends GOAWAY when it disconnects.
 */
export function deferClose<S extends Http2Session>(session: S): S {
  const close = session.close.bind(session);
  const destroy = session.destroy.bind(session);
  let isClosing = false;
  session.close = (...args) => {
    // A peer may send any number of GOAWAY frames, and a closed session ignores further calls.
    if (!isClosing) setImmediate(close, ...args);
    isClosing = true;
  };
  session.destroy = (...args) => void setImmediate(destroy, ...args);
  return session;
}
