/** Separates an ACP program's messages from anything else that it prints on standard output. */
import { Transform } from "node:stream";
import { isObject, parseJson } from "../../../../../shared/core/contract/json.ts";
import { quoteLargeIntegers } from "../../../../../shared/core/contract/large-numbers.ts";
import { objectEnd } from "../../object-end.ts";

/** The ACP SDK's limit for one message. */
const MAX_LINE_LENGTH = 32 * 1024 * 1024;
/** How long text may wait for the end of its line before it is recorded. A prompt for a sign-in code has none. */
const UNFINISHED_LINE_MS = 500;
const MAX_STARTS_TRIED = 16;
const MESSAGE_START = /\{\s*"(?:jsonrpc|id|method|params|result|error)"/g;

/** Passes on the JSON-RPC messages, one per line, and gives all other text to `record`. */
export function messagesOnly(record: (text: string) => void): Transform {
  let partial = "";
  let timer: NodeJS.Timeout | undefined;
  const recordUnfinished = (): void => {
    const start = partial.indexOf("{");
    const text = start === -1 ? partial : partial.slice(0, start);
    partial = partial.slice(text.length);
    record(`${text}\n`);
  };
  const messagesIn = (lines: readonly string[]): string =>
    lines
      .map((line) => {
        const [before, message, after] = splitLine(line);
        if (before + after !== "") record(`${before}${after}\n`);
        // A tool call's input is shown for approval, so its numbers must not be rounded.
        return `${quoteLargeIntegers(message)}\n`;
      })
      .join("");
  return new Transform({
    decodeStrings: false,
    transform: (chunk: string, _encoding, done) => {
      const [first = "", ...others] = chunk.split("\n");
      const lines = [partial + first, ...others];
      partial = lines.pop() ?? "";
      clearTimeout(timer);
      if (partial !== "") timer = setTimeout(recordUnfinished, UNFINISHED_LINE_MS);
      if (partial.length <= MAX_LINE_LENGTH) done(null, messagesIn(lines));
      else done(new Error(`it printed a line of more than ${MAX_LINE_LENGTH} characters`));
    },
    flush: (done) => {
      clearTimeout(timer);
      done(null, messagesIn([partial]));
      partial = "";
    },
  });
}

/** Finds the message in a line. Terminal codes or text without a line break can share the line with it. */
function splitLine(line: string): [before: string, message: string, after: string] {
  if (isMessage(line)) return ["", line, ""];
  let tries = 0;
  for (const { index } of line.matchAll(MESSAGE_START)) {
    if ((tries += 1) > MAX_STARTS_TRIED) break;
    const end = objectEnd(line, index);
    if (isMessage(line.slice(index, end))) return [line.slice(0, index), line.slice(index, end), line.slice(end)];
  }
  return [line, "", ""];
}

function isMessage(text: string): boolean {
  const value = parseJson(text);
  return isObject(value) && value["jsonrpc"] === "2.0";
}
