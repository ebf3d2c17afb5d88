import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { findRunner } from "../../../../coding/manager/evidence/runner.ts";

const runnerOf = (script: string) => findRunner({ command: ["sh", "-c", script] }, "/none", "/none/app");

test.each([
  ["uv run pytest -q", "app/tests/test_a b.py", ['uv run pytest -q "$@"', "sh", "./tests/test_a b.py"]],
  ["go test -race ./...", "app/sum/a_test.go", ['go test -race "$@"', "sh", "./sum"]],
  ["cargo test --workspace", "app/sum/tests/add.rs", ['cargo test --workspace "$@"', "sh", "--test", "add"]],
  ["cargo test", "app/src/tests.rs", undefined],
  ["pytest", "other/test_a.py", undefined],
  ["ruff check && pytest", "app/test_a.py", undefined],
  ["pytest\nmypy", "app/test_a.py", undefined],
  [
    "CI='a b' .venv/bin/python3 -m  'pytest' -k 'a or (b)';",
    "app/a.py",
    [`CI='a b' .venv/bin/python3 -m 'pytest' -k 'a or (b)' "$@"`, "sh", "./a.py"],
  ],
  ["cross-env CI=1 npx mocha test/*.js", "app/a.js", ['cross-env CI=1 npx mocha test/*.js "$@"', "sh", "./a.js"]],
  ["A='1 pytest ' make", "app/test_a.py", undefined],
  ["node -e 'a --test b'", "app/a.test.js", undefined],
  ["pytest 'unclosed", "app/test_a.py", undefined],
  ["pytest $OPTIONS", "app/test_a.py", undefined],
  ["pytest > log", "app/test_a.py", undefined],
  ["pytest | tee log", "app/test_a.py", undefined],
  ["go test ./sum", "app/sum/a_test.go", undefined],
  ["make test", "app/test_a.py", undefined],
])("%j for only %s", (script, path, expected) => {
  expect(runnerOf(script)?.only([path])?.command.slice(2)).toEqual(expected);
});

test("Jest reads files that it does not load", () => {
  expect(["npx jest", "npx vitest run"].map((script) => runnerOf(script)?.loadsWhatItReads)).toEqual([false, true]);
});

test("a command that is a list of words gets the selection as further words", () => {
  const runner = findRunner({ command: ["go", "test", "-run=A|B", "./..."] }, "/none", "/none");
  expect(runner?.only(["sum/a_test.go"])?.command).toEqual(["go", "test", "-run=A|B", "./sum"]);
});

test.each([
  ["npm test", { test: "node --test" }, ['npm test "$@"', "sh", "--", "./a.test.js"]],
  ["yarn run test", { test: "vitest run" }, ['yarn run test "$@"', "sh", "./a.test.js"]],
  ["npm test", { test: "vitest run;" }, undefined],
  ["npm test", { test: "tsc && vitest run" }, undefined],
  ["npm test", { pretest: "tsc", test: "vitest run" }, undefined],
  ["npm test", {}, undefined],
])("%s with the scripts %j", (script, scripts, expected) => {
  const checkout = mkdtempSync(join(tmpdir(), "cotal-runner-"));
  onTestFinished(() => rmSync(checkout, { recursive: true }));
  writeFileSync(join(checkout, "package.json"), JSON.stringify({ scripts }));
  const runner = findRunner({ command: ["sh", "-c", script] }, checkout, checkout);
  expect(runner?.only(["a.test.js"])?.command.slice(2)).toEqual(expected);
});
