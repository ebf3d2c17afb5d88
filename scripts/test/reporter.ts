/**
 * A Vitest reporter that writes the run's counts and failures to the file named by COTAL_TEST_TALLY.
 *
 * Unlike Vitest's summary, it also counts unfinished tests, failed hooks and imports, and unhandled errors as failures.
 */
import { writeFileSync } from "node:fs";
import { stripVTControlCharacters } from "node:util";
import type { Reporter, SerializedError, TestCase, TestModule } from "vitest/node";
import { LONG_TAG } from "./suites.ts";
import { type Tally, add } from "./tally.ts";

export const TALLY_FILE = "COTAL_TEST_TALLY";

const MAX_REASON_LENGTH = 300;

export default class TallyReporter implements Reporter {
  onTestRunEnd(modules: readonly TestModule[], unhandled: readonly SerializedError[]): void {
    const file = process.env[TALLY_FILE];
    if (file === undefined) throw new Error(`${TALLY_FILE} is not set; run npm test`);
    const failures = unhandled.map((error) => describeFailure("an unhandled error", error));
    writeFileSync(file, JSON.stringify(modules.map(tallyOf).reduce(add, { passed: 0, skipped: 0, failures })));
  }
}

function tallyOf(module: TestModule): Tally {
  const file = module.relativeModuleId;
  const passed = [...module.children.allTests("passed")];
  // Like those of a `.long` file, these tests belong to another suite.
  const isLeftToLongSuite = ({ tags }: TestCase): boolean => LONG_TAG.skip && tags.includes(LONG_TAG.name);
  const skipped = [...module.children.allTests("skipped")].filter((test) => !isLeftToLongSuite(test));
  const failures = [
    ...[...module.children.allTests("failed"), ...module.children.allTests("pending")].map((test) =>
      describeFailure(`${file} > ${test.fullName}`, test.result().errors?.[0]),
    ),
    ...[module, ...module.children.allSuites()]
      .filter((suite) => suite.errors().length > 0)
      .map((suite) => describeFailure(file, suite.errors()[0])),
  ];
  // A file can fail without any of its tests or hooks failing.
  if (failures.length === 0 && !module.ok()) failures.push(describeFailure(file, undefined));
  return { passed: passed.length, skipped: skipped.length, failures };
}

/** One line, with the error's message and the test code that it came from. */
function describeFailure(what: string, error: SerializedError | undefined): string {
  const reason = (error?.message ?? "did not finish").slice(0, MAX_REASON_LENGTH);
  const place = /[\w.-]+\.test\.ts:\d+/.exec(error?.stack ?? "")?.[0];
  const line = `${what}: ${reason}${place === undefined ? "" : ` (${place})`}`;
  return stripVTControlCharacters(line).replaceAll(/\s+/g, " ");
}
