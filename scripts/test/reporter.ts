/**
 * A Vitest reporter that writes the run's counts to the file named by COTAL_TEST_TALLY.
 *
 * Unlike Vitest's summary, it also counts unfinished tests, failed hooks and imports, and unhandled errors as failures.
 */
import { writeFileSync } from "node:fs";
import { type Reporter, type TestModule } from "vitest/node";
import { type Tally, add } from "./tally.ts";

export const TALLY_FILE = "COTAL_TEST_TALLY";

export default class TallyReporter implements Reporter {
  onTestRunEnd(modules: readonly TestModule[], unhandled: readonly unknown[]): void {
    const file = process.env[TALLY_FILE];
    if (file === undefined) throw new Error(`${TALLY_FILE} is not set; run npm test`);
    const total = modules.map(tallyOf).reduce(add, { passed: 0, failed: unhandled.length, skipped: 0 });
    writeFileSync(file, JSON.stringify(total));
  }
}

function tallyOf(module: TestModule): Tally {
  const tests = [...module.children.allTests()].map((test) => test.result().state);
  const count = (state: string): number => tests.filter((found) => found === state).length;
  const thrown = [module, ...module.children.allSuites()].filter((suite) => suite.errors().length > 0).length;
  const failed = count("failed") + count("pending") + thrown;
  // A file can fail without any of its tests or hooks failing.
  return { passed: count("passed"), failed: failed || (module.ok() ? 0 : 1), skipped: count("skipped") };
}
