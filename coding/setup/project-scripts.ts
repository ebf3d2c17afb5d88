/** Reads the shell scripts in a project's CI files, and the code in its instructions for agents. */
import { join } from "node:path";
import { parse } from "yaml";
import { findBlocks } from "../../shared/core/markdown.ts";
import { readText } from "./files.ts";
import { isObject } from "../../shared/core/contract/json.ts";
import { tryListFolder, unlessFailing } from "../../shared/core/files.ts";

/** `directory` is where it runs, relative to the project. */
export type ProjectScript = { readonly source: string; readonly script: string; readonly directory: string };

const INSTRUCTION_FILES = ["AGENTS.md", "CLAUDE.md", "GEMINI.md"];
const CI_FOLDERS = [".github/workflows", ".gitea/workflows", ".forgejo/workflows"];
const CI_FILES = [".gitlab-ci.yml", ".circleci/config.yml", ".travis.yml", "azure-pipelines.yml", ".woodpecker.yml"];
/** The fields in which those CI systems have a script, or a list of its lines. */
const SCRIPT_FIELDS = new Set(["run", "script", "before_script", "install", "command", "commands"]);
/** Code inside a sentence, as in "Run `npm test` first". */
const CODE_SPAN = /`([^`\n]+)`/g;
/** The line that opens or closes a block of code, and the `$ ` that shows a shell's prompt. */
const FENCE_OR_PROMPT = /^\s*(?:(?:```|~~~).*|\$ )/;
/** An expression of GitHub's, such as `${{ matrix.shard }}`. */
const CI_EXPRESSION = /\$\{\{([^{}\n]*)\}\}/g;
const MAX_FILES_PER_FOLDER = 30;
export const MAX_CI_FILE_BYTES = 128 * 1024;
const MAX_DEPTH = 12;

export function projectScripts(project: string): ProjectScript[] {
  const instructions = INSTRUCTION_FILES.flatMap((source) =>
    codeIn(readText(project, source, MAX_CI_FILE_BYTES)).map((script) => ({ source, script, directory: "." })),
  );
  const ci = ciFiles((folder) => tryListFolder(join(project, folder)));
  const inCi = ci.flatMap((source) => scriptsOfCiFile(source, readText(project, source, MAX_CI_FILE_BYTES)));
  return [...instructions, ...inCi];
}

function codeIn(markdown: string): string[] {
  const lines = markdown.split(/\r?\n/);
  return findBlocks(lines).flatMap(({ kind, firstLine, lastLine }) => {
    const block = lines.slice(firstLine, lastLine + 1);
    if (kind === "code") return block.map((line) => line.replace(FENCE_OR_PROMPT, "")).join("\n");
    return kind === "html" ? [] : Array.from(block.join("\n").matchAll(CODE_SPAN), ([, code = ""]) => code);
  });
}

/** Lists the paths at which a project may have CI files. `namesIn` lists one of its folders. */
export function ciFiles(namesIn: (folder: string) => readonly string[]): string[] {
  const inFolders = CI_FOLDERS.flatMap((folder) => {
    const names = namesIn(folder).filter((name) => /\.ya?ml$/.test(name));
    return names.slice(0, MAX_FILES_PER_FOLDER).map((name) => `${folder}/${name}`);
  });
  return [...inFolders, ...CI_FILES];
}

export function scriptsOfCiFile(source: string, text: string): ProjectScript[] {
  const visit = (value: unknown, outerDirectory: string, depth: number): ProjectScript[] => {
    if (depth > MAX_DEPTH) return [];
    if (Array.isArray(value)) return value.flatMap((item) => visit(item, outerDirectory, depth + 1));
    if (!isObject(value)) return [];
    const directory = workingDirectoryOf(value) ?? outerDirectory;
    return Object.entries(value).flatMap(([field, inner]) =>
      SCRIPT_FIELDS.has(field) && !isObject(inner)
        ? { source, script: withShellVariables(stringsIn(inner).join("\n")), directory }
        : visit(inner, directory, depth + 1),
    );
  };
  // The CI system reports a file that is not valid.
  const file = unlessFailing((): unknown => parse(text, { logLevel: "error" }));
  return visit(file, ".", 0);
}

/** A shell would read `${{ matrix.shard }}` as several words, so it becomes `$matrix_shard`. */
const withShellVariables = (script: string): string =>
  script.replaceAll(CI_EXPRESSION, (_, expression: string) => `$${expression.trim().replaceAll(/\W+/g, "_")}`);

/** Reads GitHub's `working-directory`, from a step or from the `defaults` of a job or a workflow. */
function workingDirectoryOf(fields: Readonly<Record<string, unknown>>): string | undefined {
  const { defaults } = fields;
  const holder = isObject(defaults) && isObject(defaults["run"]) ? defaults["run"] : fields;
  const directory = holder["working-directory"];
  return typeof directory === "string" ? directory : undefined;
}

/** Lists the strings in a parsed YAML value. An alias can make it cyclic, so the depth is limited. */
function stringsIn(value: unknown, depth = 0): string[] {
  if (typeof value === "string") return [value];
  if (typeof value !== "object" || value === null || depth > 3) return [];
  return Object.values(value).flatMap((inner) => stringsIn(inner, depth + 1));
}
