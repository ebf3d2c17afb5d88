/** Markdown helpers for generated pages. */

export function code(text: string): string {
  return `\`${text}\``;
}

/** Formats a table, escaping `|` in cells. The result ends with a newline. */
export function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]) => `| ${cells.map((cell) => cell.replaceAll("|", "\\|")).join(" | ")} |`;
  return [line(head), line(head.map(() => "---")), ...rows.map(line), ""].join("\n");
}

const UNITS = [
  ["day", 86_400],
  ["hour", 3600],
  ["minute", 60],
] as const;

/** Formats seconds in the largest whole unit, such as `30 days`. */
export function duration(seconds: number): string {
  for (const [unit, size] of UNITS) {
    if (seconds >= size && seconds % size === 0) return `${seconds / size} ${unit}${seconds === size ? "" : "s"}`;
  }
  return `${seconds} seconds`;
}

export function codeBlock(language: string, text: string): string {
  return `\`\`\`${language}\n${text.trimEnd()}\n\`\`\`\n`;
}

/** `part` names what is generated, such as "This page". */
export function generatedNotice(part = "This page"): string {
  return `> ${part} is generated from Cotal's source by \`npm run generate\`. To change it, edit the source.`;
}

/** Joins blocks of Markdown into a page that is marked as generated. The first line is the page's title. */
export function page(...blocks: readonly string[]): string {
  const [title, ...lines] = blocks
    .map((block) => block.trim())
    .join("\n\n")
    .split("\n");
  return [title, "", generatedNotice(), ...lines, ""].join("\n");
}
