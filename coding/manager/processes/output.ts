/** Collects the end of a process's output in bounded memory. */
import { keepEnd } from "../../../shared/core/contract/shorten.ts";

export class OutputTail {
  /** All bytes so far, including those that were dropped. */
  total = 0;
  readonly #maxBytes: number;
  readonly #chunks: Buffer[] = [];
  #held = 0;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  add(chunk: Buffer): void {
    this.total += chunk.length;
    this.#held += chunk.length;
    this.#chunks.push(chunk);
    while (this.#held - (this.#chunks[0]?.length ?? 0) >= this.#maxBytes)
      this.#held -= this.#chunks.shift()?.length ?? 0;
  }

  /** Returns at most `maxBytes` of the end, after a line that says how much is missing. */
  text(maxBytes = this.#maxBytes): string {
    const bytes = Buffer.concat(this.#chunks);
    if (this.total <= maxBytes) return bytes.toString();
    let start = bytes.length - maxBytes;
    // Skip the rest of a UTF-8 character.
    for (let skipped = 0; skipped < 3 && (bytes[start] ?? 0) >> 6 === 0b10; skipped += 1) start += 1;
    return `[${this.total - (bytes.length - start)} earlier bytes omitted]\n${bytes.subarray(start).toString()}`;
  }

  /** Like `text`, but keeps less if escapes would make the text's JSON larger than `maxJsonBytes`. */
  textForJson(maxJsonBytes: number): string {
    for (let maxBytes = this.#maxBytes; ; maxBytes = Math.floor(maxBytes / 2)) {
      const text = this.text(maxBytes);
      if (Buffer.byteLength(JSON.stringify(text)) <= maxJsonBytes) return text;
    }
  }
}

/** Returns the end of a text, marked if it is incomplete. */
export function endOf(text: string, maxCharacters: number): string {
  return keepEnd(text.trim(), maxCharacters, "…");
}
