/** Reads a request's body, up to a limit. */
import type { IncomingMessage } from "node:http";

/** The rest of a body that is too large is discarded, so that the sender can read the answer. */
export function readBody(request: IncomingMessage, maxBytes: number): Promise<Buffer | "too-large" | "incomplete"> {
  return new Promise((resolve) => {
    if (request.destroyed) resolve("incomplete");
    const chunks: Buffer[] = [];
    let size = 0;
    request.on("data", (chunk: Buffer) => {
      size += chunk.length;
      if (size <= maxBytes) chunks.push(chunk);
      else resolve("too-large");
    });
    request.once("end", () => resolve(Buffer.concat(chunks)));
    request.once("error", () => resolve("incomplete"));
  });
}
