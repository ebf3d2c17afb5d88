/** Writes the description of a pull request into the repository's template. */
import { keepEnd, keepStart } from "../../../../shared/core/contract/shorten.ts";
import { createRedactor } from "../../runner/secrets/redact.ts";
import { type Git, unlessGitFails } from "../processes/git.ts";

/** GitHub allows 65,536 characters in all. */
const MAX_PART = 12_000;
const MAX_TEMPLATE = 16_000;
const TEMPLATE_DIRECTORIES = [".gitea/", ".github/", "", "docs/"];

/** Each part goes under the template's first heading that matches, or else under its own at the end. */
const PARTS = [
  { name: "summary", title: "Summary", heading: /summary|descri|overview|^#+ (?:what|(?:proposed )?changes)/i },
  { name: "evidence", title: "Evidence", heading: /\btest|verif|evidence|validat/i },
  { name: "review", title: "Review", heading: /^#+ review\b/i },
  { name: "issue", title: "Issue", heading: /issue|ticket|related/i },
] as const;
export type BodyParts = { readonly [N in (typeof PARTS)[number]["name"]]?: string | undefined };

export function shorten(text: string, max: number): string {
  if (text.length <= max) return text;
  return `${keepStart(text, max / 2)}\n[${text.length - max} characters omitted]\n${keepEnd(text, max / 2)}`;
}

/** Prepares an agent's text for publishing. It can then neither hide what follows it, nor pass for a marker. */
export const publishable = (text: string): string => createRedactor([]).redactWords(text).replaceAll("<!--", "&lt;!--");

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
  `<!-- cotal:${name} -->\n\n${shorten(publishable(text), MAX_PART)}\n\n<!-- /cotal:${name} -->`;

export function writeBody(template: string, parts: BodyParts): string {
  const text = template
    .trimStart()
    .replaceAll(/\r\n?/g, "\n")
    .replace(/^---\n\w+:[^]*?\n---(?:\n|$)/, "");
  const lines = shorten(text.trim(), MAX_TEMPLATE).split("\n");
  // A heading in a comment or a code block is only an example.
  const headings = lines
    .join("\n")
    .replaceAll(/<!--[^]*?-->|^(```|~~~)[^]*?^\1/gm, (hidden) => hidden.replaceAll(/./g, "\0"))
    .split("\n");
  const rest: string[] = [];
  for (const { name, title, heading } of PARTS) {
    const part = parts[name];
    if (!part) continue;
    const at = headings.findIndex(
      (line, index) => /^#{1,6} /.test(line) && heading.test(line) && !/<!--(?!.*-->)/.test(lines[index] ?? ""),
    );
    if (at < 0) rest.push(`## ${title}\n\n${marked(name, part)}`);
    else lines[at] += `\n\n${marked(name, part)}\n`;
  }
  return [lines.join("\n"), ...rest].join("\n\n").trim();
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
