/** Finds the tests that a change adds or edits inside Rust source files, and combines them with the base commit's code. */
import type { AddedFile } from "../../contract/review.ts";
import { type Project, readFile } from "./observe/project.ts";

/** `files` are those of the base commit with the changed tests. If `isIncomplete`, some changed tests are in none of them. */
export type InlineTests = { readonly files: readonly AddedFile[]; readonly isIncomplete: boolean };

/** `tests` are the top-level items that only tests compile, and `nested` those inside other items. `code` lacks `tests`. */
export type RustParts = { readonly code: string; readonly tests: string[]; readonly nested: string[] };

const MAX_FILES = 100;

/** What matters for finding the ends of items. Comments and literals are here because they may contain the others. */
const TOKEN = new RegExp(
  [
    // `// text` and `/* text */`
    String.raw`//.*|/\*[^]*?\*/`,
    // `r#"text"#`, `"text"` and `'{'`
    String.raw`\b[bc]?r(#*)"[^]*?"\1|"(?:\\[^]|[^"\\])*"|'(?:\\.[^']*|[^'\\])'`,
    // The start of an attribute, a bracket, or the end of a statement
    String.raw`#\[|[()[\]{};]`,
  ].join("|"),
  "gu",
);
/** Such as `#[cfg(test)]`, `#[cfg(all(test, unix))]`, `#[test]` or `#[tokio::test]`. */
const TEST_ONLY = /^#\[(?:cfg\((?:all\()?test[,)]|(?:\w+::)?(?:rs)?test[\](])/;
/** Such as `#[test]`. An item without it is a helper or an import. */
const HAS_TEST = /#\[(?:\w+::)?(?:rs)?test[\](]/;
const ATTRIBUTE_START_CHARACTERS = 60;

export function splitRust(text: string): RustParts {
  const parts = { code: "", tests: [] as string[], nested: [] as string[] };
  let copiedUpTo = 0;
  let depth = 0;
  /** Where the attributes and the documentation of the current item begin. */
  let headStart: number | undefined;
  let item: { readonly start: number; readonly depth: number } | undefined;

  for (const { 0: token, index } of text.matchAll(TOKEN)) {
    if (token === "#[" || token.startsWith("///")) headStart ??= index;
    if (token === "#[" && TEST_ONLY.test(text.slice(index, index + ATTRIBUTE_START_CHARACTERS)))
      item ??= { start: headStart ?? index, depth };
    if (["#[", "(", "[", "{"].includes(token)) depth += 1;
    if ([")", "]", "}"].includes(token)) depth -= 1;
    if (["{", "}", ";"].includes(token)) headStart = undefined;
    if (item === undefined || depth > item.depth || !["}", ";"].includes(token)) continue;

    // The braces of `use a::{b, c};` do not end it.
    if (token === "}" && text[index + 1] === ";") continue;
    const end = index + 1;
    (item.depth === 0 ? parts.tests : parts.nested).push(text.slice(item.start, end));
    if (item.depth === 0) {
      parts.code += text.slice(copiedUpTo, item.start);
      copiedUpTo = end;
    }
    item = undefined;
  }
  return { ...parts, code: parts.code + text.slice(copiedUpTo) };
}

const hasChangedTest = (before: readonly string[], after: readonly string[]): boolean =>
  after.some((item) => HAS_TEST.test(item) && !before.includes(item));

/** `project` describes the change's commit. Returns nothing if the change has no such tests. */
export async function findInlineTests(project: Project, base: string): Promise<InlineTests | undefined> {
  if (project.inlineTests.size === 0) return undefined;
  const { git, repository, commit } = project;
  const changed = (await git.changedFiles(repository, base, commit)).filter(({ path }) =>
    project.inlineTests.has(path),
  );
  const files: AddedFile[] = [];
  let isIncomplete = changed.length > MAX_FILES;
  for (const { kind, path } of changed.slice(0, MAX_FILES)) {
    // Nothing on the base commit would compile a new file.
    if (kind === "added") {
      isIncomplete = true;
      continue;
    }
    const before = splitRust(await readFile({ git, repository, commit: base }, path));
    const after = splitRust(await readFile(project, path));
    if (hasChangedTest(before.nested, after.nested)) isIncomplete = true;
    if (hasChangedTest(before.tests, after.tests)) files.push({ path, code: [before.code, ...after.tests].join("\n") });
  }
  return files.length > 0 || isIncomplete ? { files, isIncomplete } : undefined;
}
