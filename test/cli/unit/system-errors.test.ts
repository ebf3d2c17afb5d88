/** Messages for operating system errors, and default next steps. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { toDisplayError } from "../../../cli/core/output/system-errors.ts";
import { createOutput } from "../../../cli/core/output/output.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { readCredsFile } from "../../../shared/identity/keys/creds.ts";
import { readOrCreateKey, readTrustFile } from "../../../shared/identity/keys/folder.ts";
import { refusal } from "../../support/refusal.ts";

/** As `node:fs` throws it. */
const fault = (code: string, path = "/state/x"): Error => Object.assign(new Error(`${code}: x`), { code, path });

describe("file system errors", () => {
  test.each([
    ["EACCES", "permission-denied"],
    ["EPERM", "permission-denied"],
    ["EROFS", "failed-precondition"],
    ["ENOSPC", "resource-exhausted"],
    ["ENOTDIR", "failed-precondition"],
    ["EISDIR", "failed-precondition"],
  ])("A.08: %s names the path and what to do, and is not internal", (system, code) => {
    const error = toDisplayError(fault(system));
    expect(error.code).toBe(code);
    expect(error.message).toContain("/state/x");
    expect(error.message).toContain(system);
    expect(error.next).toMatch(/\w/);
  });

  test("a real error from a path below a file", () => {
    let thrown: unknown;
    try {
      readFileSync("/etc/passwd/plane.json");
    } catch (error) {
      thrown = error;
    }
    expect(toDisplayError(thrown)).toMatchObject({ code: "failed-precondition" });
  });

  test("Cotal errors pass through and unknown errors become internal", () => {
    const own = new CotalError(ErrorCode.Conflict, "x");
    expect(toDisplayError(own)).toBe(own);
    expect(toDisplayError(fault("EWHATEVER")).code).toBe("internal");
    expect(toDisplayError(new Error("x")).code).toBe("internal");
  });
});

describe("default next steps", () => {
  const said = (code: ErrorCode): string => {
    const write = vi.spyOn(process.stdout, "write").mockReturnValue(true);
    onTestFinished(() => write.mockRestore());
    createOutput(true).error(new CotalError(code, "x"));
    return String((JSON.parse(String(write.mock.lastCall?.[0])) as { next: string }).next);
  };

  test("A.08: does not suggest doctor for a mistyped command", () => {
    expect(said(ErrorCode.BadRequest)).toContain("--help");
    expect(said(ErrorCode.Internal)).toContain("doctor");
  });
});

describe("names a corrupt file without echoing its content", () => {
  function file(text: string): string {
    const folder = mkdtempSync(join(tmpdir(), "cotal-damaged-"));
    onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
    const path = join(folder, "a file");
    writeFileSync(path, text);
    return path;
  }

  test("a credential file", () => {
    const path = file("SUAsecret");
    const error = refusal(() => readCredsFile(path));
    expect([error.code, error.message.includes(path), error.message.includes("SUAsecret")]).toEqual([
      "bad-request",
      true,
      false,
    ]);
    expect(error.next).toMatch(/\w/);
  });

  test("a key", () => {
    const path = file("SUAsecret");
    const error = refusal(() => readOrCreateKey(path, "account"));
    expect([error.code, error.message.includes(path), error.cause]).toEqual(["failed-precondition", true, undefined]);
  });

  test("a list", () => {
    const path = file('{"secret');
    const error = refusal(() => readTrustFile(path, (text): unknown => JSON.parse(text)));
    expect([error.code, error.message.includes(path), error.cause]).toEqual(["failed-precondition", true, undefined]);
  });
});
