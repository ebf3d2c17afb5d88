/** An MCP stdio transport that reports when each response is written, so inbox messages are acknowledged only then. */
import type { Readable, Writable } from "node:stream";
import { type JSONRPCMessage, type RequestId, serializeMessage } from "@modelcontextprotocol/server";
import { StdioServerTransport } from "@modelcontextprotocol/server/stdio";
import { LRUCache } from "lru-cache";

type Settle = (delivered: boolean) => void;

export class ConfirmingTransport extends StdioServerTransport {
  readonly #output: Writable;
  readonly #onClosed: () => void;
  readonly #unwritten = new Map<RequestId, Settle>();
  /** Recent responses. If a cancellation arrives for one, the client has ignored it, and it counts as undelivered. */
  readonly #written = new LRUCache<RequestId, Settle>({ max: 16, ttl: 10_000 });

  constructor(input: Readable, output: Writable, onClosed: () => void) {
    super(input, output);
    this.#output = output;
    this.#onClosed = onClosed;
  }

  /** Calls `settle(true)` once the result is written, and `settle(false)` on failure or cancellation, even later. */
  track(id: RequestId, signal: AbortSignal, settle: Settle): void {
    if (signal.aborted) return settle(false);
    this.#unwritten.set(id, settle);
    signal.addEventListener("abort", () => this.#settle(id, false), { once: true });
  }

  override start(): Promise<void> {
    const forward = this.onmessage;
    this.onmessage = (message) => {
      const id =
        "method" in message && message.method === "notifications/cancelled" ? message.params?.["requestId"] : undefined;
      if (typeof id === "string" || typeof id === "number") {
        this.#written.get(id)?.(false);
        this.#written.delete(id);
      }
      forward?.(message);
    };
    return super.start();
  }

  /** The base class resolves as soon as the data is buffered, which is too early to acknowledge a message. */
  override async send(message: JSONRPCMessage): Promise<void> {
    const error = await new Promise<Error | undefined>((resolve) => {
      this.#output.write(serializeMessage(message), (failure) => resolve(failure ?? undefined));
    });
    if (!("method" in message) && message.id !== undefined)
      this.#settle(message.id, error === undefined && "result" in message);
    if (error !== undefined) throw error;
  }

  override async close(): Promise<void> {
    await super.close();
    this.#onClosed();
  }

  #settle(id: RequestId, delivered: boolean): void {
    const settle = this.#unwritten.get(id);
    if (settle === undefined) return;
    this.#unwritten.delete(id);
    if (delivered) this.#written.set(id, settle);
    settle(delivered);
  }
}
