/** Recognises the format of a test report. */
import { goJsonParser, isGoEvent } from "./go-json.ts";
import { junitParser } from "./junit.ts";
import type { ReportListener, TestParser } from "./parser.ts";
import { isTapLine, tapParser } from "./tap.ts";

const XML_START = /^\s*<(?:\?xml|!--|testsuites?\b)/;
/** How many lines may precede a report, such as those in which npm repeats the command. */
const MAX_PREAMBLE_LINES = 10_000;

export function testParser(listener: ReportListener): TestParser {
  let parser: TestParser | undefined;
  const preamble: string[] = [];
  const start = (line: string): TestParser | undefined => {
    if (XML_START.test(line)) return junitParser(listener);
    if (isTapLine(line)) return tapParser(listener);
    if (!isGoEvent(line)) return undefined;
    // Before version 1.24, Go prints a package that does not build as plain text.
    const ofGo = goJsonParser(listener);
    for (const earlier of preamble) ofGo.write(earlier);
    return ofGo;
  };
  const unknownFormat = (): Error => new Error("it is not JUnit XML, TAP or the output of go test -json, in UTF-8");
  return {
    write(text) {
      const line = text.replace(/\r$/, "");
      parser ??= start(line);
      if (parser !== undefined) parser.write(line);
      else if (preamble.push(line) > MAX_PREAMBLE_LINES) throw unknownFormat();
    },
    end() {
      if (parser !== undefined) return parser.end();
      throw preamble.every((line) => line.trim() === "") ? new Error("it is empty") : unknownFormat();
    },
  };
}
