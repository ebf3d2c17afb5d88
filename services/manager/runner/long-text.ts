/** Shortens an agent's text so that it fits in a message or a step's result. */
import { keepEnd, keepStart } from "../../../shared/core/contract/shorten.ts";

/** Leaves room for the fields around the text in a result of 240 KiB. */
export const MAX_ANSWER_BYTES = 230 * 1024;

export const isTooLong = (text: string): boolean => Buffer.byteLength(JSON.stringify(text)) > MAX_ANSWER_BYTES;

/** Keeps the start, and the end, where a verdict usually is. A mark says how much is missing, including `lost`. */
export function fitAnswer(answer: string, lost = 0): string {
  let text = answer.toWellFormed();
  let half = Math.min(answer.length, MAX_ANSWER_BYTES) / 2;
  while (isTooLong(text)) {
    half = Math.floor(half * 0.95);
    const mark = `\n[truncated: ${answer.length - 2 * half + lost} characters are missing here]\n`;
    text = keepStart(answer, half) + mark + keepEnd(answer, half);
  }
  return text;
}

/** Collects streamed text in bounded memory. `take` returns it as `fitAnswer` would, and starts again. */
export function collectText(): {
  readonly add: (chunk: string) => void;
  readonly isTooLong: () => boolean;
  readonly take: () => string;
} {
  let text = "";
  let lost = 0;
  return {
    add: (chunk) => {
      text += chunk;
      if (text.length <= 4 * MAX_ANSWER_BYTES) return;
      lost += text.length - 2 * MAX_ANSWER_BYTES;
      text = text.slice(0, MAX_ANSWER_BYTES) + text.slice(-MAX_ANSWER_BYTES);
    },
    isTooLong: () => isTooLong(text),
    take: () => {
      const taken = fitAnswer(text, lost);
      [text, lost] = ["", 0];
      return taken;
    },
  };
}
