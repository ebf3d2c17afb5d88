/** Reads a request's body, up to a limit for each body and one for all that the process holds. */
import type { IncomingMessage, ServerResponse } from "node:http";
import { finished } from "node:stream/promises";
import type { Hold } from "../../core/async/byte-budget.ts";
import { readBounded } from "../../core/async/read-bounded.ts";
import { heldBytes } from "../process/held-bytes.ts";

export const OVERLOADED = "the server is handling too much data, and has not read this call; repeat it shortly";

/**
 * Counts a body against the process's limit. Call it before you read the body. If that does not fit, it is discarded before
 * this returns undefined, because a sender that is still writing can miss the refusal.
 */
export async function holdBody(request: IncomingMessage, maxBytes: number, holder?: string): Promise<Hold | undefined> {
  const { "transfer-encoding": encoding, "content-length": length = 0 } = request.headers;
  const hold = heldBytes.hold(encoding === undefined ? Math.min(Number(length), maxBytes) : maxBytes, holder);
  if (hold === undefined) await finished(request.resume()).catch(() => undefined);
  return hold;
}

/** Like `holdBody`, but releases the bytes when the response has ended. Returns false if they do not fit. */
export async function holdBodyOf(response: ServerResponse, maxBytes: number): Promise<boolean> {
  const hold = await holdBody(response.req, maxBytes);
  if (hold === undefined) return false;
  if (response.closed) hold.release();
  else response.once("close", hold.release);
  return true;
}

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
