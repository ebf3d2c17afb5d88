/** A call's body. It counts against the process's limit on bytes until its message is stored, or the call has ended. */
import type { IncomingMessage } from "node:http";
import { MAX_BODY_BYTES } from "../../../shared/a2a/contract/server.ts";
import type { Hold } from "../../../shared/core/async/byte-budget.ts";
import { readBody } from "../../../shared/daemon/http/body.ts";

export class CallBody {
  readonly hold: Hold;
  #bytes: Buffer;

  private constructor(bytes: Buffer, hold: Hold) {
    this.#bytes = bytes;
    this.hold = hold;
  }

  static async read(request: IncomingMessage, hold: Hold): Promise<CallBody | "too-large" | "incomplete"> {
    const bytes = await readBody(request, MAX_BODY_BYTES);
    if (!Buffer.isBuffer(bytes)) return bytes;
    hold.reduceTo(bytes.length);
    return new CallBody(bytes, hold);
  }

  /** Works once. A call can wait for hours, and a variable of its handler would keep the bytes in memory. */
  parse<T>(parser: (bytes: Buffer) => T): T {
    const bytes = this.#bytes;
    this.#bytes = Buffer.alloc(0);
    return parser(bytes);
  }
}
