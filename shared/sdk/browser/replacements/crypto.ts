/** Replaces `node:crypto`. The session needs digests at once, and a browser's own are asynchronous. */
import { sha256 } from "js-sha256";

/** `getRandomValues` refuses a larger array. */
const MAX_RANDOM_BYTES = 65_536;

export function randomFillSync<View extends ArrayBufferView<ArrayBuffer>>(view: View): View {
  const bytes = new Uint8Array(view.buffer, view.byteOffset, view.byteLength);
  for (let start = 0; start < bytes.length; start += MAX_RANDOM_BYTES)
    crypto.getRandomValues(bytes.subarray(start, start + MAX_RANDOM_BYTES));
  return view;
}

export const randomBytes = (count: number): Uint8Array => randomFillSync(new Uint8Array(count));

export const randomUUID = (): string => crypto.randomUUID();

/** Returns the digest in hexadecimal. */
export function hash(algorithm: string, data: Uint8Array | string): string {
  if (algorithm !== "sha256") throw new RangeError(`the browser's build has no ${algorithm}`);
  return sha256(typeof data === "string" ? new TextEncoder().encode(data) : data);
}

/** `digest` returns hexadecimal. */
export function createHash(algorithm: string): { update: (data: Uint8Array) => void; digest: () => string } {
  if (algorithm !== "sha256") throw new RangeError(`the browser's build has no ${algorithm}`);
  const state = sha256.create();
  return { update: (data) => void state.update(data), digest: () => state.hex() };
}
