/** Reads a request's body, up to a limit. */
import type { IncomingMessage } from "node:http";
import { readBounded } from "../../core/async/read-bounded.ts";

/** The rest of a body that is too large is discarded, so that the sender can read the answer. */
export async function readBody(
  request: IncomingMessage,
  maxBytes: number,
): Promise<Buffer | "too-large" | "incomplete"> {
  if (request.destroyed) return "incomplete";
  try {
    return (await readBounded(request.iterator({ destroyOnReturn: false }), maxBytes)) ?? "too-large";
  } catch {
    return "incomplete";
  } finally {
    request.resume();
  }
}
