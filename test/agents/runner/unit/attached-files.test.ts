/** The files of a turn, from their upload to the prompt. */
import { createHash } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterAll, expect, test } from "vitest";
import {
  attachFiles,
  describeFile,
  readsAttachedFiles,
} from "../../../../services/manager/runner/prompts/attached-files.ts";
import { UPLOADS, openStaging } from "../../../../services/manager/host/staging.ts";

const dir = mkdtempSync(join(tmpdir(), "cotal-files-"));
const place = { dir, launch: { persona: {}, cwd: dir }, command: { env: {} } };
const uploads = openStaging(join(dir, "uploads"), UPLOADS);
const PNG = Buffer.from("89504e470d0a1a0a", "hex");
afterAll(() => rmSync(dir, { recursive: true }));

function upload(bytes, owner = "alice", store = uploads) {
  const hex = createHash("sha256").update(bytes).digest("hex");
  store.stage({ owner, hex, piece: { offset: 0, base64: Buffer.from(bytes).toString("base64"), isLast: true } });
  return hex;
}

function attach(bytes, name = "file") {
  const sha256 = upload(bytes);
  return attachFiles(place, { files: [{ name, sha256, source: uploads.find("alice", sha256) }] })[0];
}

test.each([
  ["an image", PNG, { imageType: "image/png" }],
  ["a large image", Buffer.concat([PNG], 4 * 2 ** 20), {}],
  ["other binary data", Buffer.from([1, 2, 3, 0]), {}],
  ["a UTF-16 log", Buffer.from("\uFEFFfailed é", "utf16le"), { text: "failed é" }],
  ["a Latin-1 log", Buffer.from("failed é", "latin1"), { whyNoText: expect.stringContaining("not UTF-8") }],
  ["a long log", Buffer.from(`${"x".repeat(20_000)}end`), { text: expect.stringMatching(/first 3 char.*\nx+end$/) }],
])("%s is copied whole, and described by its content", (_title, bytes, shown) => {
  const { path, ...rest } = attach(bytes, "../../a.png");
  expect(rest).toEqual({ name: "../../a.png", ...shown });
  expect([dirname(path), readFileSync(path).equals(bytes)]).toEqual([dir, true]);
});

test.each([
  ["text/csv; charset=windows-1252", "4dfc6c6c65722c80", { text: "Müller,€" }],
  ['text/csv;Charset="Shift_JIS"', "93fa967b", { text: "日本" }],
  ["text/csv; charset=utf-16le", "4d00fc00", { text: "Mü" }],
  ["text/csv; charset=windows-1252", "efbbbf4dc3bc", { text: "Mü" }],
  ["text/csv; charset=utf-8", "4dfc6c", { whyNoText: expect.stringContaining("declared encoding, utf-8") }],
  ["text/csv; charset=klingon", "4d", { whyNoText: expect.stringContaining("declared encoding, klingon") }],
  ["text/csv", "4dfc6c", { whyNoText: expect.stringContaining("not UTF-8") }],
])("a file of the type %s with the bytes %s is decoded only as declared", (mediaType, hex, shown) => {
  expect(describeFile("a", "/a", Buffer.from(hex, "hex"), mediaType)).toEqual({ name: "a", path: "/a", ...shown });
});

test("only reading an attached file needs no approval", () => {
  const [{ path }, other, link] = [attach("log"), join(dir, "access.json"), join(dir, "attached-link")];
  symlinkSync(other, link);
  expect(readsAttachedFiles(place, { kind: "read", paths: [path] })).toBe(true);
  expect(readsAttachedFiles(place, { kind: "edit", paths: [path] })).toBe(false);
  for (const paths of [[], [path, other], [link]])
    expect(readsAttachedFiles(place, { kind: "read", paths })).toBe(false);
});

test("an upload belongs to its owner, counts against a limit, and expires", () => {
  const store = openStaging(join(dir, "small"), { ...UPLOADS, maxBytes: { each: 3, perOwner: 1000 } });
  expect(() => upload("four", "alice", store)).toThrow("at most 3 bytes");
  const hex = upload("one", "alice", store);
  expect(() => upload("two", "alice", store)).toThrow("reached the limit");
  upload("two", "bob", store);
  store.removeIdle(Date.now() + 6 * 86_400_000);
  expect([readFileSync(store.find("alice", hex), "utf8"), store.find("bob", hex)]).toEqual(["one", undefined]);
  store.removeIdle(Date.now() + 8 * 86_400_000);
  expect(store.find("alice", hex)).toBeUndefined();
});
