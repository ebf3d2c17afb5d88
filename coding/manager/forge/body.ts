/** Writes the description of a pull request into the repository's template. */
import { findBlocks } from "../../../shared/core/markdown.ts";
import { type Git, unlessGitFails } from "../processes/git.ts";
import { shorten, withoutMarkers } from "./markdown.ts";

const MAX_TEMPLATE = 16_000;
const TEMPLATE_DIRECTORIES = [".gitea/", ".github/", "", "docs/"];
/** A line ending other than `\n`. */
const CARRIAGE_RETURN = /\r\n?/g;
/** The settings at the start of a Gitea template, such as `name: Fix` between two lines of `---`. */
const FRONT_MATTER = /^---\n\w+:[^]*?\n---(?:\n|$)/;
/** `<!-- a hint -->` within one line. */
const COMMENT = /<!--.*?-->/g;

/** Each part goes under the template's first heading that matches, or else under its own at the end. */
const PARTS = [
  { name: "summary", title: "Summary", heading: /summary|descri|overview|^#+ (?:what|(?:proposed )?changes)/i },
  { name: "evidence", title: "Evidence", heading: /\btest|verif|evidence|validat/i },
  { name: "review", title: "Review", heading: /^#+ review\b/i },
  { name: "issue", title: "Issue", heading: /issue|ticket|related/i },
] as const;
/** Each is Markdown from `markdown.ts`. */
export type BodyParts = { readonly [N in (typeof PARTS)[number]["name"]]?: string | undefined };

/** Reads the template of the target's commit, which the change cannot have edited. */
export async function readTemplate(git: Git, repository: string, commit: string): Promise<string> {
  const files = await git.list(repository, [
    "ls-tree",
    "-z",
    "--name-only",
    commit,
    "--",
    ...TEMPLATE_DIRECTORIES.map((each) => each || "."),
  ]);
  const [file] = TEMPLATE_DIRECTORIES.flatMap((directory) =>
    files.filter((each) => each.toLowerCase().replace(/\.(?:md|txt)$/, "") === `${directory}pull_request_template`),
  );
  if (file === undefined) return "";
  return (await git.run(repository, ["cat-file", "blob", `${commit}:${file}`]).catch(unlessGitFails)) ?? "";
}

const marked = (name: string, text: string): string =>
  `<!-- cotal:${name} -->\n\n${withoutMarkers(text)}\n\n<!-- /cotal:${name} -->`;

export function writeBody(template: string, parts: BodyParts): string {
  const text = template.trimStart().replaceAll(CARRIAGE_RETURN, "\n").replace(FRONT_MATTER, "");
  const lines = shorten(text.trim(), MAX_TEMPLATE).split("\n");
  const headings = headingsOf(lines);
  const addedSections: string[] = [];
  for (const { name, title, heading } of PARTS) {
    const part = parts[name];
    if (!part) continue;
    const found = headings.find((each) => heading.test(each.text));
    if (found === undefined) addedSections.push(`## ${title}\n\n${marked(name, part)}`);
    else lines[found.line] += `\n\n${marked(name, part)}\n`;
  }
  return [lines.join("\n"), ...addedSections].join("\n\n").trim();
}

/** The headings that text can go below. One in a comment or a code block is only an example. */
function headingsOf(lines: readonly string[]): { readonly line: number; readonly text: string }[] {
  return findBlocks(lines)
    .filter(({ kind }) => kind === "heading")
    .map(({ firstLine }) => ({ line: firstLine, text: (lines[firstLine] ?? "").replaceAll(COMMENT, "") }))
    .filter(({ text }) => text.startsWith("#") && !text.includes("<!--"));
}

/** Replaces what was true only of the previous commit, and keeps what people have edited around it. */
export function updateBody(
  body: string,
  { evidence = "Tests: NOT RUN", review = "The latest commit was not reviewed." }: BodyParts,
): string {
  return Object.entries({ evidence, review }).reduce(
    (text, [name, part]) =>
      text.replace(new RegExp(`<!-- cotal:${name} -->[^]*?<!-- /cotal:${name} -->`), () => marked(name, part)),
    body,
  );
}
