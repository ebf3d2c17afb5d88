/** Reads the reports of one suite. */
import { realpathSync } from "node:fs";
import { printable } from "../../../contract/printable.ts";
import { toCotalError } from "../../../../shared/core/contract/errors.ts";
import { keepEnd } from "../../../../shared/core/contract/shorten.ts";
import { type Producer, forEachLine } from "../../processes/stream-text.ts";
import { type ReportedTest, type TestReport, withoutAddresses } from "./report.ts";

const MAX_REPORTS = 2000;
const MAX_TESTS = 200_000;
const MAX_NAME_CHARACTERS = 1000;
const MAX_OUTPUT_CHARACTERS = 4_000_000;

/** `label` completes "cannot be read", as in "the report junit.xml". */
export type ReportSource = { readonly label: string; readonly content: string | Producer };

/** `output` is what the runners would have printed without a report. */
export type Reported = Pick<TestReport, "tests" | "gaps"> & { readonly output: string };

/** The names in the result do not depend on `checkout`, which is where the suite ran. */
export async function readReports(sources: readonly ReportSource[], checkout: string): Promise<Reported> {
  if (sources.length > MAX_REPORTS)
    return { tests: [], gaps: [`there are more than ${MAX_REPORTS} reports`], output: "" };
  // Only a manager that compares tests needs the parsers.
  const { testParser } = await import("./formats/index.ts");
  const roots = [realpathSync(checkout), checkout];
  const tests: ReportedTest[] = [];
  const gaps = new Set<string>();
  let output = "";

  for (const { label, content } of sources) {
    const parser = testParser({
      onTest(name, outcome) {
        if (tests.length === MAX_TESTS) throw new Error(`there are more than ${MAX_TESTS} tests`);
        tests.push({ name: stableName(name, roots), outcome });
      },
      onGap: (reason) => void gaps.add(reason),
      onOutput(text) {
        if (output.length < MAX_OUTPUT_CHARACTERS) output += text;
      },
    });
    try {
      await forEachLine(typeof content === "string" ? producerOf(content) : content, parser.write);
      parser.end();
    } catch (thrown) {
      gaps.add(`${label} cannot be read: ${printable(toCotalError(thrown).message, 200)}`);
    }
  }
  return { tests, gaps: [...gaps], output };
}

/** A report on standard output is decoded like a file, because it can start with a byte order mark too. */
function producerOf(text: string): Producer {
  return async ({ onStdout }) => onStdout?.(Buffer.from(text));
}

function stableName(name: string, roots: readonly string[]): string {
  const relative = roots.reduce((text, root) => text.replaceAll(`${root}/`, ""), name);
  return keepEnd(withoutAddresses(relative), MAX_NAME_CHARACTERS, "…") || "(no name)";
}
