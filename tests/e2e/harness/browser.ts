/** A headless Chromium with one tab, driven over the DevTools protocol. */

import process from "node:process";
import { eventually, TempDirectory } from "./process.ts";

const FLAGS = [
  "--headless",
  "--disable-gpu",
  "--disable-quic",
  "--no-first-run",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync",
  "--disable-dev-shm-usage",
  "--no-proxy-server",
  // The tests' clusters have their own CA.
  "--ignore-certificate-errors",
  "--remote-debugging-port=0",
];

interface Message {
  readonly id?: number;
  readonly method?: string;
  readonly params?: { readonly entry?: { readonly source: string } };
  readonly result?: unknown;
  readonly error?: { readonly message: string };
}

export class Browser implements AsyncDisposable {
  /** Uncaught exceptions and violations of the content security policy. */
  readonly errors: string[] = [];
  readonly #calls = new Map<number, PromiseWithResolvers<unknown>>();
  #lastId = 0;

  private constructor(private readonly socket: WebSocket, private readonly cleanup: AsyncDisposableStack) {
    socket.onmessage = ({ data }) => this.#receive(JSON.parse(data));
    socket.onclose = () => this.#calls.forEach(({ reject }) => reject(new Error("Chromium has ended")));
  }

  static async start(...flags: string[]): Promise<Browser> {
    await using cleanup = new AsyncDisposableStack();
    const profile = cleanup.use(await TempDirectory.make()).path;
    // As root, Chromium starts only without its sandbox.
    const sandbox = process.getuid?.() === 0 ? ["--no-sandbox"] : [];
    const args = [...FLAGS, ...sandbox, ...flags, `--user-data-dir=${profile}`, "about:blank"];
    // Its helpers inherit standard error, so the end of that means that none still writes to the profile.
    const child = new Deno.Command("chromium", { args, stdout: "null", stderr: "piped", detached: true })
      .spawn();
    const ended = child.output();
    cleanup.defer(async () => {
      await Promise.try(() => Deno.kill(-child.pid, "SIGKILL")).catch(() => {});
      await ended;
    });
    const url = await eventually("Chromium has opened a tab", async () => {
      const [port] = (await Deno.readTextFile(`${profile}/DevToolsActivePort`)).split("\n");
      if (!port) return undefined;
      const targets: Record<string, string>[] = await (await fetch(`http://127.0.0.1:${port}/json`)).json();
      return targets.find(({ type }) => type === "page")?.webSocketDebuggerUrl;
    });
    const socket = new WebSocket(url);
    await new Promise((resolve, reject) => {
      socket.onopen = resolve;
      socket.onerror = reject;
    });
    const browser = new Browser(socket, cleanup.move());
    for (const domain of ["Runtime", "Log", "Network"]) await browser.call(`${domain}.enable`);
    return browser;
  }

  call<Result = unknown>(method: string, params: object = {}): Promise<Result> {
    const call = Promise.withResolvers<unknown>();
    if (this.socket.readyState !== WebSocket.OPEN) call.reject(new Error("Chromium has ended"));
    this.#calls.set(++this.#lastId, call);
    this.socket.send(JSON.stringify({ id: this.#lastId, method, params }));
    return call.promise as Promise<Result>;
  }

  /** Loads the page anew, even if only the fragment of the URL differs. */
  async open(url: string): Promise<void> {
    await this.call("Page.navigate", { url: "about:blank" });
    await this.call("Page.navigate", { url });
  }

  async resize(width: number, height: number): Promise<void> {
    await this.call("Emulation.setDeviceMetricsOverride", {
      width,
      height,
      deviceScaleFactor: 1,
      mobile: false,
    });
  }

  async evaluate<T>(expression: string): Promise<T> {
    const options = { expression, returnByValue: true, awaitPromise: true };
    const reply = await this.call<{ result: { value: T }; exceptionDetails?: object }>(
      "Runtime.evaluate",
      options,
    );
    if (reply.exceptionDetails !== undefined) throw new Error(JSON.stringify(reply.exceptionDetails));
    return reply.result.value;
  }

  /** Waits until the visible text of the element matches, with each run of white space as one blank. */
  sees(selector: string, pattern: RegExp): Promise<string> {
    return eventually(`${selector} shows ${pattern}`, async () => {
      const shown = await this.evaluate<string>(
        `document.querySelector(${JSON.stringify(selector)}).innerText`,
      );
      const text = shown.replaceAll(/\s+/g, " ").trim();
      if (!pattern.test(text)) throw new Error(`it shows: ${text}`);
      return text;
    });
  }

  /** Waits for a visible element that has this text, and clicks it. */
  async click(selector: string, text: string): Promise<void> {
    await eventually(`${selector} with "${text}"`, () =>
      this.evaluate<boolean>(`{
        const found = [...document.querySelectorAll(${JSON.stringify(selector)})]
          .find((each) => each.checkVisibility() && each.textContent.includes(${JSON.stringify(text)}));
        found?.click();
        found !== undefined;
      }`));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const closed = new Promise((resolve) => this.socket.addEventListener("close", resolve));
    const wasOpen = this.socket.readyState !== WebSocket.CLOSED;
    await this.cleanup.disposeAsync();
    if (wasOpen) await closed;
  }

  #receive({ id, method, params, result, error }: Message): void {
    if (method === "Runtime.exceptionThrown" || params?.entry?.source === "security") {
      this.errors.push(JSON.stringify(params));
    }
    if (id === undefined) return;
    if (error === undefined) this.#calls.get(id)?.resolve(result);
    else this.#calls.get(id)?.reject(new Error(error.message));
    this.#calls.delete(id);
  }
}
