/** Finds the tests that a change deletes or skips. */
import type { ChangeFinding } from "../../../contract/evidence.ts";
import type { ChangedFile } from "../../processes/git-output.ts";
import type { ChangedLine } from "../../processes/git-patch.ts";
import { isTestFile } from "../test-files.ts";

/** The first line of a test in a test file. Each pattern captures the test's name. */
const TEST_DECLARATIONS = Object.values({
  // test("adds", …), it.each("adds", …), await t.test("adds", …)
  javaScript: /^\s*(?:await )?[xf]?(?:t\.)?(?:it|test)(?:\.\w+)*\(\s*["'`](.{1,200}?)["'`]/,
  // def test_adds():
  python: /^\s*(?:async )?def (test\w*)/,
  // func TestAdds(t *testing.T) {
  go: /^func (Test\w*)\(/,
});

/** `#[test]`, `#[tokio::test]` or `@Test`. Rust, Java and Kotlin mark a test before its name, in any file. */
const TEST_ATTRIBUTE = /^\s*(?:#\[(?:\w+::)?test\b|@Test\b)/;
/** The function after such an attribute: `fn adds()`, `void adds()` or `fun adds()`. */
const FUNCTION_NAME = /(?:fn|void|fun) (\w+)/;
/** Other attributes may come between the two. */
const MAX_LINES_TO_NAME = 3;

/** Ways to skip a test, to expect it to fail, or to skip all others. They count only in a test file. */
const SKIPS = Object.values({
  // test.skip(…), describe.only(…), this.skip()
  javaScriptMethod: /\b(?:it|test|describe|suite|context|this|t)\.(?:skip|only|todo|skipIf|fails|failing)\b/,
  // xit(…), fdescribe(…)
  javaScriptPrefix: /\b(?:xit|xtest|xdescribe|fit|fdescribe)\(/,
  // test("adds", { skip: true }, …)
  javaScriptOption: /[{,] *(?:skip|todo|only): *(?!false)\S/,
  // @pytest.mark.xfail, pytest.skip()
  pytest: /\bpytest\.(?:mark\.)?(?:skip|xfail|importorskip)/,
  // @unittest.skip("slow"), @expectedFailure
  unittestDecorator: /@(?:unittest\.)?(?:skip|expectedFailure)/,
  // self.skipTest("slow")
  unittestMethod: /\.skipTest\(/,
  // t.Skip(), b.SkipNow()
  goMethod: /\b[tb]\.Skip(?:f|Now)?\(/,
  // //go:build integration
  goBuildConstraint: /^\/\/go:build /,
  // @Disabled, @Ignore
  junit: /@(?:Disabled|Ignore)\b/,
});
/** `#[ignore]` counts in any file, because Rust's unit tests are in the file that they test. */
const RUST_IGNORE = /^\s*#\[ignore\b/;

/** Finds the test files that were deleted, or renamed so that they are no longer test files. */
export function findDeletedTestFiles(files: readonly ChangedFile[]): ChangeFinding[] {
  return files
    .filter(({ kind, oldPath, path }) => isTestFile(oldPath) && (kind === "deleted" || !isTestFile(path)))
    .map(({ oldPath }) => ({ kind: "deleted-test", path: oldPath }));
}

/** Returns a function that takes a patch's lines in order, and says which of them the searches below need. */
export function testLineSelector(): (line: ChangedLine) => boolean {
  let linesSinceAttribute = Infinity;
  let file = { path: "", isTest: false };
  return (line) => {
    const { path, text } = line;
    linesSinceAttribute = TEST_ATTRIBUTE.test(text) ? 0 : linesSinceAttribute + 1;
    if (linesSinceAttribute <= MAX_LINES_TO_NAME || RUST_IGNORE.test(text)) return true;
    if (path !== file.path) file = { path, isTest: isTestFile(path) };
    return file.isTest && (skips(line) || declaredName(line) !== undefined);
  };
}

const skips = ({ path, text }: ChangedLine): boolean =>
  RUST_IGNORE.test(text) || (isTestFile(path) && SKIPS.some((pattern) => pattern.test(text)));

export function findSkippedTests(lines: readonly ChangedLine[]): ChangeFinding[] {
  return lines
    .filter((each) => each.isAdded && skips(each))
    .map(({ path, line }) => ({ kind: "skipped-test", path, line }));
}

/** Finds the tests whose declaration was removed, and not added again in any file. */
export function findDeletedTests(lines: readonly ChangedLine[]): ChangeFinding[] {
  const declarations = lines.flatMap((line, index) => {
    const name = TEST_ATTRIBUTE.test(line.text) ? nameAfterAttribute(lines, index) : declaredName(line);
    return name === undefined ? [] : [{ ...line, name }];
  });
  const addedNames = new Set(declarations.filter(({ isAdded }) => isAdded).map(({ name }) => name));
  return declarations
    .filter(({ name }) => !addedNames.has(name))
    .map(({ path, name }) => ({ kind: "deleted-test", path, detail: name }));
}

function declaredName({ path, text }: ChangedLine): string | undefined {
  if (!isTestFile(path)) return undefined;
  return TEST_DECLARATIONS.map((pattern) => pattern.exec(text)?.[1]).find((name) => name !== undefined);
}

/** The patch lacks the name if only the attribute has changed. */
function nameAfterAttribute(lines: readonly ChangedLine[], attributeIndex: number): string {
  const following = lines.slice(attributeIndex + 1, attributeIndex + 1 + MAX_LINES_TO_NAME);
  return following.map(({ text }) => FUNCTION_NAME.exec(text)?.[1]).find((name) => name !== undefined) ?? "a test";
}
