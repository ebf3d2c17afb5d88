import { deflateSync } from "node:zlib";
import { expect, test } from "vitest";
import { compile } from "../../../shared/application/language.ts";
import { dryRun } from "../../../shared/workflows/language/simulation/dry-run.ts";
import { pack } from "../../../shared/workflows/language/syntax/bundle.ts";
import { compressSource, expandSource } from "../../../shared/workflows/source-encoding.ts";

const KIB = 1024;
const importing = (file: string, bytes: number) =>
  pack(`import "./${file}";`, [{ file, aliases: [], source: " ".repeat(bytes) }]);

test("built-in files do not count against the user's limit, but have one of their own", () => {
  expect(() => compile(importing("node_modules/cotal/a.js", 700 * KIB))).not.toThrow();
  expect(() => compile(importing("node_modules/cotal/a.js", 768 * KIB))).toThrow("larger than 768 KiB");
  expect(() => compile(importing("a.js", 256 * KIB))).toThrow("larger than 256 KiB");
});

test("a child's source and its input have separate limits", async () => {
  const errorOf = async (sourceBytes: number, inputBytes: number) => {
    const source = `await cotal.child("x".repeat(${inputBytes}), { name: "c", source: "log(1);".padEnd(${sourceBytes}) });`;
    return (await dryRun(compile(source), { defaults: true })).result.error?.code;
  };
  expect(await errorOf(256 * KIB, 255 * KIB)).toBeUndefined();
  expect([await errorOf(257 * KIB, 1), await errorOf(10, 257 * KIB)]).toEqual(["L5006", "L5006"]);
});

test("only a large request's source is compressed, and it arrives unchanged", () => {
  const args = { source: "\ufefflog('é😀');\r\n".repeat(20_000), name: "a.js" };
  expect(expandSource(compressSource(args))).toEqual(args);
  expect(compressSource({ source: "log(1);".repeat(20_000) })).toBeUndefined();
});

test("a compressed source that is damaged or too large is refused", () => {
  for (const source of ["not deflate", deflateSync(" ".repeat(769 * KIB)).toString("base64")])
    expect(() => expandSource({ source, sourceEncoding: "deflate" })).toThrow("damaged, or expands");
});
