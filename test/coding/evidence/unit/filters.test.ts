import { expect, test } from "vitest";
import { readResults } from "../../../../coding/manager/evidence/check-output.ts";
import { findFilter, skipsNewTests } from "../../../../coding/manager/evidence/filters.ts";

test.each([
  ["===== 3 passed, 2 deselected in 0.12s =====", "2 deselected"],
  ["test result: ok. 1 passed; 0 failed; 0 ignored; 0 measured; 12 filtered out; finished in 0.00s", "12 filtered out"],
  ["test result: ok. 1 passed; 0 failed; 0 ignored; 0 measured; 0 filtered out; finished in 0.00s", undefined],
  ["make test\nCGO_ENABLED=0 go test -v -run TestSum ./...", "-run"],
  ["npm test\n> mocha --grep=fast", "--grep"],
  ["./mvnw -Dtest=SumTest test", "-Dtest"],
  ["go test -run . ./...", undefined],
  ["go test -run='^.*$' -skip '' ./...", undefined],
  ['go test -run "" ./...', undefined],
  ["go test -run 'Sum|.' ./...", undefined],
  ["go test -run 'Sum|Add' ./...", "-run"],
  ["go test -run ./fast ./...", "-run"],
  ["go test -run '^$' ./...", "-run"],
  ["go test -run '^.$' ./...", "-run"],
  ["go test -run . -skip Slow ./...", "-skip"],
  ["go test -skip . ./...", "-skip"],
  ["go test -run . ./a && go test -run Sum ./b", "-run"],
  ["sh -c 'go test -run Sum ./...'", "-run"],
  ["jest -t '.*'", undefined],
  ["mocha --fgrep .", "--fgrep"],
  ["node --test --test-only", "--test-only"],
  ["./gradlew test --tests '*'", undefined],
  ["ctest -R . -L .", "-L"],
  ["go test -race ./...", undefined],
  ["mocha && rm -f out", undefined],
  ["cmake -E make_directory out && ctest --test-dir out", undefined],
])("%j shows the filter %s", (text, filter) => {
  expect(findFilter(text)).toBe(filter);
});

test.each([
  ["3 passed, 1 skipped in 0.1s", true],
  ["3 passed, 1 deselected in 0.1s", true],
  ["4 passed, 1 skipped in 0.1s", false],
  ["3 passed in 0.1s", false],
])("after three tests, %j shows that the new ones were skipped: %s", (summary, expected) => {
  expect(skipsNewTests({ passed: 3, failed: 0, skipped: 0 }, readResults(summary).counts)).toBe(expected);
});
