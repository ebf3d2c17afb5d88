/** What callers of `client.ts` need to read a response. None of it depends on Node's HTTP client. */
import { readBounded } from "../async/read-bounded.ts";
import { ErrorCode, notExecuted } from "../contract/errors.ts";

export const REDIRECTS: ReadonlySet<number> = new Set([301, 302, 303, 307, 308]);

/** Throws `resource-exhausted` if the body is larger than `maxBytes`. */
export async function readResponse(
  body: AsyncIterable<Uint8Array>,
  maxBytes: number,
  onData?: () => void,
): Promise<Buffer<ArrayBuffer>> {
  const bytes = await readBounded(body, maxBytes, onData);
  if (bytes === undefined) throw notExecuted(ErrorCode.ResourceExhausted, `the response is over ${maxBytes} bytes`);
  return bytes;
}
