/** Exit codes are a contract: each error code of the catalogue leads to exactly one. */
import { describe, expect, test } from "vitest";
import { Exit, UsageError, argument, exitCodeForError, parseCommaList, wholeNumber } from "../../../cli/core/exit.ts";
import { CotalError, ErrorCode, badRequest } from "../../../shared/core/contract/errors.ts";
import { refusal } from "../../support/refusal.ts";

describe("exit codes", () => {
  test("A.08: unreachable is 3, timed out is 4, every other refusal is 1", () => {
    const codes = Object.values(ErrorCode).map((code) => [code, exitCodeForError(new CotalError(code, "x"))]);
    expect(Object.fromEntries(codes)).toEqual({
      "bad-request": 1,
      "unsupported-version": 1,
      "op-mismatch": 1,
      "class-mismatch": 1,
      "target-mismatch": 1,
      "sender-mismatch": 1,
      unauthenticated: 1,
      "permission-denied": 1,
      "not-found": 1,
      "already-exists": 1,
      conflict: 1,
      "contract-mismatch": 1,
      "contract-invalid": 1,
      "failed-precondition": 1,
      "deadline-exceeded": 4,
      cancelled: 1,
      expired: 1,
      unavailable: 3,
      unimplemented: 1,
      "resource-exhausted": 1,
      internal: 1,
    });
  });

  test("A.08: usage errors and rejected arguments exit with 2", () => {
    const error = refusal(() =>
      argument(() => {
        throw badRequest("no channel", "name one");
      }),
    );
    expect(error).toMatchObject({ message: "no channel", next: "name one" });
    expect(exitCodeForError(error)).toBe(Exit.Usage);
  });

  test("other failures in an argument parser are not usage errors", () => {
    const thrown = new CotalError(ErrorCode.NotFound, "gone");
    const error = refusal(() =>
      argument(() => {
        throw thrown;
      }),
    );
    expect(error).toBe(thrown);
  });

  test("an unexpected error exits as a failure", () => {
    expect(exitCodeForError(new TypeError("boom"))).toBe(Exit.Refused);
    expect(exitCodeForError(undefined)).toBe(Exit.Refused);
  });
});

describe("option values", () => {
  test.each(["", "-1", "1.5", "0x10", "1e3", "99999", "none", " 5"])("%j is not a number from 1 to 100", (text) => {
    expect(refusal(() => wholeNumber("--n", 1, 100)(text))).toBeInstanceOf(UsageError);
  });

  test("both bounds are included", () => {
    expect([1, 100].map((n) => wholeNumber("--n", 1, 100)(String(n)))).toEqual([1, 100]);
  });

  test("a list is trimmed and drops empty entries", () => {
    expect(parseCommaList(" a, b ,,c,")).toEqual(["a", "b", "c"]);
  });
});
