import { tmpdir } from "node:os";
import { expect, test } from "vitest";
import { decodeText, readTextFile } from "../../../shared/core/text-file.ts";
import { refusal } from "../../support/refusal.ts";

const TEXT = "café 研究 👍\r\nsecond line";

test.each([
  ["UTF-8", Buffer.from(TEXT)],
  ["UTF-8 with a byte order mark", Buffer.from(`\uFEFF${TEXT}`)],
  ["UTF-16LE with a byte order mark", Buffer.from(`\uFEFF${TEXT}`, "utf16le")],
  ["UTF-16BE with a byte order mark", Buffer.from(`\uFEFF${TEXT}`, "utf16le").swap16()],
])("decodes %s", (_, bytes) => {
  expect(decodeText(bytes, "a.txt")).toBe(TEXT);
});

test.each([
  ["Windows-1252", Buffer.from("one\ncafé!", "latin1")],
  ["UTF-16LE without a byte order mark", Buffer.from("name: a", "utf16le")],
  ["UTF-16BE without a byte order mark", Buffer.from("name: a", "utf16le").swap16()],
  ["UTF-16 that ends inside a character", Buffer.from([0xff, 0xfe, 0x61, 0, 0x62])],
  ["UTF-32LE", Buffer.from([0xff, 0xfe, 0, 0, 0x61, 0, 0, 0])],
  ["UTF-32BE", Buffer.from([0, 0, 0xfe, 0xff, 0, 0, 0, 0x61])],
  ["UTF-32 without a byte order mark", Buffer.from([0x61, 0, 0, 0])],
])("rejects %s, and names the file", (_, bytes) => {
  expect(refusal(() => decodeText(bytes, "a.txt"))).toMatchObject({
    message: expect.stringContaining("a.txt is not UTF-8 text"),
    next: "save it as UTF-8",
  });
});

test("names a file that is missing, a directory or endless", () => {
  expect(refusal(() => readTextFile("missing.json"))).toMatchObject({
    code: "not-found",
    message: "missing.json does not exist",
  });
  expect(refusal(() => readTextFile(tmpdir())).message).toContain("is a directory");
  expect(refusal(() => readTextFile("/dev/zero", 100)).message).toContain("the limit is 100 bytes");
});
