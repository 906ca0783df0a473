/** HTTP requests and replies, as the console sees them. */

export interface HttpRequest {
  readonly method: string;
  readonly path: string;
  /** The query string, in the form of `URL.search`. */
  readonly search: string;
  /** The IP address at which the request has arrived. */
  readonly localAddress: string;
  /** Whether it has come without TLS to a port in its transition to TLS. It then meets the rules of a port without TLS. */
  readonly isPlain?: boolean;
  /** The headers Authorization, Host, Origin and Sec-Fetch-Site; empty if they are missing. */
  readonly authorization: string;
  readonly host: string;
  readonly origin: string;
  readonly fetchSite: string;
}

export interface HttpReply {
  readonly status: number;
  readonly body: string;
  readonly headers?: Readonly<Record<string, string>>;
}
