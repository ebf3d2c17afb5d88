/** Rewrites a registration so that it registers nothing. Its declarations and their types stay as they are. */

/** An import from `coding`, on one line. */
const IMPORT = /^import \{ ([\w, ]+) \} from "[./]+\/coding\/[^"]+";\n/gm;

/** What replaces an imported name that is spread or listed. Any other becomes `undefined`. */
const EMPTY_VALUES: Readonly<Record<string, string>> = {
  CODING_SETTINGS: "{}",
  TASK_OUTCOMES: "{}",
  TASK_PROCEDURES: "{}",
  WORKSPACE_CLUSTER: "...[]",
};

export function withoutApplication(file: string, text: string): string {
  if (file === "exports/source/agents.ts") return `export * from "../../shared/sdk/agents/index.ts";\n`;
  const names = [...text.matchAll(IMPORT)].flatMap(([, list = ""]) => list.split(", "));
  return text.replaceAll(IMPORT, "").replaceAll(/\w+/g, (word) => {
    return names.includes(word) ? (EMPTY_VALUES[word] ?? "undefined") : word;
  });
}
