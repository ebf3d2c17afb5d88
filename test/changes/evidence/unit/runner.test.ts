import { expect, test } from "vitest";
import { findRunner } from "../../../../services/manager/changes/evidence/runner.ts";

const runnerOf = (script: string) => findRunner({ command: ["sh", "-c", script] }, "/none", "/none/app");

test.each([
  ["uv run pytest -q", "app/tests/test_a b.py", ['uv run pytest -q "$@"', "sh", "./tests/test_a b.py"]],
  ["go test -race ./...", "app/sum/a_test.go", ['go test -race "$@"', "sh", "./sum"]],
  ["cargo test --workspace", "app/sum/tests/add.rs", ['cargo test --workspace "$@"', "sh", "--test", "add"]],
  ["cargo test", "app/src/tests.rs", undefined],
  ["pytest", "other/test_a.py", undefined],
  ["ruff check && pytest", "app/test_a.py", undefined],
  ["pytest\nmypy", "app/test_a.py", undefined],
  ["make test", "app/test_a.py", undefined],
])("%j for only %s", (script, path, expected) => {
  expect(runnerOf(script)?.only([path])?.command.slice(2)).toEqual(expected);
});

test("Jest reads files that it does not load", () => {
  expect(["npx jest", "npx vitest run"].map((script) => runnerOf(script)?.loadsWhatItReads)).toEqual([false, true]);
});
