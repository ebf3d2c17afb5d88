/**
 * Leaves out the parts of an instruction file that an agent already has. Projects often keep copies for several vendors
 * that differ only in their title, or in one section.
 *
 * A section is the smallest part that is left out, because a sentence can mean something else without those around it.
 */
import { findBlocks } from "../../../../shared/core/markdown.ts";

/** Such as `@style.md` at the start of a line or after a space, without any punctuation that follows it. */
const IMPORT = /(?<=^|\s)@([\w.][^\s`]*\w)/g;
/** Such as `@scope/package` between backticks. */
const CODE_SPAN = /`[^`\n]*`/g;
const HEADING_MARKS = /#+/;
const LINE_BREAK = /\r\n?|\n/;
const WHITESPACE = /\s+/g;

type Heading = { readonly level: number; readonly line: string };
/** `headings` lead from the file's title to the section's own. */
type Section = { readonly headings: readonly Heading[]; readonly body: string };

/** Returns the paths that a file imports with `@`, as it writes them. */
export function importsOf(text: string): string[] {
  const lines = text.split(LINE_BREAK);
  return findBlocks(lines)
    .filter(({ kind }) => kind !== "code" && kind !== "html")
    .flatMap(({ firstLine, lastLine }) => lines.slice(firstLine, lastLine + 1))
    .flatMap((line) => Array.from(line.replace(CODE_SPAN, "").matchAll(IMPORT), ([, path = ""]) => path));
}

function sectionsOf(text: string): Section[] {
  const lines = text.split(LINE_BREAK);
  const starts = findBlocks(lines).flatMap(({ kind, firstLine }) => (kind === "heading" ? firstLine : []));
  let headings: Heading[] = [];
  return [-1, ...starts].map((start, index) => {
    const line = lines[start];
    if (line !== undefined) {
      const level = HEADING_MARKS.exec(line)?.[0].length ?? 1;
      headings = [...headings.filter((outer) => outer.level < level), { level, line }];
    }
    return { headings, body: lines.slice(start + 1, starts[index]).join("\n") };
  });
}

/** A file's only first-level heading is its title, such as "# CLAUDE.md", and says nothing about the rules. */
function keyOf({ headings, body }: Section, hasTitle: boolean): string {
  const path = headings.filter(({ level }) => level > 1 || !hasTitle).map(({ line }) => line);
  return [...path, body].join(" ").replace(WHITESPACE, " ").trim();
}

export class KnownSections {
  readonly #keys = new Set<string>();

  /** Records a file that applies to `directory`. Returns the text of its new sections, under their headings. */
  add(directory: string, text: string): string {
    const sections = sectionsOf(text);
    const hasTitle = sections.filter(({ headings }) => headings.at(-1)?.level === 1).length === 1;
    const keyed = sections.map((section) => ({ ...section, key: `${directory}\0${keyOf(section, hasTitle)}` }));
    const fresh = keyed.filter(({ key }) => !this.#keys.has(key));
    for (const { key } of keyed) this.#keys.add(key);
    const shown = new Set<Heading>();
    const parts = fresh.flatMap(({ headings, body }) => {
      const missing = headings.filter((heading) => !shown.has(heading));
      for (const heading of missing) shown.add(heading);
      return [...missing.map(({ line }) => line), body];
    });
    return parts.join("\n").trim();
  }
}
