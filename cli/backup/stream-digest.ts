/** Counts and hashes a stream's messages, to compare what was written with what is read back. */
import { createHash } from "node:crypto";
import type { RestoredMessage } from "./recreate-stream.ts";

export type StreamDigest = { readonly count: number; readonly sha256: string };

/** Passes messages through while hashing them. */
export function digestMessages(from: AsyncIterable<RestoredMessage>) {
  const hash = createHash("sha256");
  let count = 0;
  const messages = async function* messages(): AsyncGenerator<RestoredMessage> {
    for await (const message of from) {
      const { seq, subject, headers = [], data } = message;
      hash.update(JSON.stringify([seq, subject, headers]));
      hash.update(data);
      count += 1;
      yield message;
    }
  };
  return {
    messages: messages(),
    /** Call once, after `messages` is exhausted. */
    digest: (): StreamDigest => ({ count, sha256: hash.digest("hex") }),
  };
}
