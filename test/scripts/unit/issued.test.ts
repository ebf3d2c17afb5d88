/** The audit that compares credentials issued during a test run with ledger rows (§13.1). */
import { appendFileSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { ISSUED, ROWS, auditIssued, lineOf } from "../../../scripts/test/issued.ts";

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "cotal-issued-"));
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

const issued = (by: string, id: string, whose: string): void =>
  appendFileSync(join(folder, `${by}${ISSUED}`), lineOf(id, whose));
const row = (by: string, id: string, key = ""): void => appendFileSync(join(folder, `${by}${ROWS}`), lineOf(id, key));

test("W131L.01 reports a credential without a row, with its holder", () => {
  issued("1", "a#0", "main alice");
  row("1", "a#0", "natkey.UA");
  issued("2", "a#1", "main alice");
  row("2", "a#1");
  expect(auditIssued(folder)).toEqual({ unrecorded: ["a#1 (main alice)"], issued: 2, unchecked: 0 });
});

test("W131L.01 a row found by any lookup counts as present", () => {
  issued("1", "cred.u.r", "main bob");
  row("1", "cred.u.r");
  row("2", "cred.u.r", "cred.u.r");
  row("3", "cred.u.r");
  expect(auditIssued(folder).unrecorded).toEqual([]);
});

test("W131L.01 counts a credential as unknown if its broker was gone", () => {
  issued("1", "a#0", "main alice");
  expect(auditIssued(folder)).toEqual({ unrecorded: [], issued: 1, unchecked: 1 });
});

test("ignores unrelated files", () => {
  appendFileSync(join(folder, "1-auth.txt"), "natkey.UA is printed\n");
  expect(auditIssued(folder)).toEqual({ unrecorded: [], issued: 0, unchecked: 0 });
});
