/** Operations on messages and headers for which nats.js has no public API. */
import { type Msg, type MsgHdrs, MsgHdrsImpl, headers } from "@nats-io/transport-node";

/** Message size including headers. nats.js implements `size()` but omits it from the `Msg` type. */
export function sizeOf(message: Msg & { readonly size?: () => number }): number {
  return message.size?.() ?? message.data.length;
}

/** Headers that are known to be valid. nats.js would validate them, and allocate a buffer outside Node's pool. */
export class UncheckedHeaders extends MsgHdrsImpl {
  with(name: string, value: string): this {
    this.headers.set(name, [value]);
    return this;
  }

  override encode(): Uint8Array {
    return Buffer.from(this.toString());
  }
}

/** Headers whose bytes the caller supplies. nats.js calls `encode` synchronously in `publish`, so they can be reused. */
export const headersEncodedBy = (encode: () => Uint8Array): MsgHdrs => Object.assign(headers(), { encode });
