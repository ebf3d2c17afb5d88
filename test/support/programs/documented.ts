/** Extracts commands from the manual, so that tests run exactly what a reader would copy. */
import { execFileSync } from "node:child_process";
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";

const ROOT = join(import.meta.dirname, "..", "..", "..");

export type CodeBlock = { readonly language: string; readonly text: string };

/** Returns the fenced code blocks of a Markdown file, given by its path in the repository. */
export function codeBlocks(file: string): CodeBlock[] {
  const fences = readFileSync(join(ROOT, file), "utf8").matchAll(/^ *```(\w*)\n([^]*?)\n *```$/gm);
  return [...fences].map(([, language = "", text = ""]) => ({ language, text }));
}

/** Returns the code block of a page under `docs/` that is the text, or else contains it. Throws unless there is exactly one. */
export function blockWith(page: string, text: string): string {
  const found = codeBlocks(`docs/${page}`).filter((block) => block.text.includes(text));
  if (found.some((block) => block.text === text)) return text;
  const [block] = found;
  if (block === undefined || found.length > 1) {
    throw new Error(`${page} has ${found.length} code blocks with ${JSON.stringify(text)}`);
  }
  return block.text;
}

/** Returns the command. Throws unless the page contains it as inline code. */
export function documentedCommand(page: string, command: string): string {
  if (!readFileSync(join(ROOT, "docs", page), "utf8").includes(`\`${command}\``)) {
    throw new Error(`${page} does not mention ${command}`);
  }
  return command;
}

/** Splits a block into commands, without comment lines. */
export const commandsOf = (block: string): string[] =>
  block.split("\n").filter((line) => line !== "" && !line.startsWith("#"));

export type Checkout = { readonly root: string; readonly remove: () => void };

/** Copies the repository to a temporary directory that shares its `node_modules`. */
export function checkout(): Checkout {
  const root = mkdtempSync(join(tmpdir(), "cotal-checkout-"));
  const list = ["ls-files", "-z", "--cached", "--others", "--exclude-standard"];
  const files = execFileSync("git", list, { cwd: ROOT, encoding: "utf8" }).split("\0");
  for (const file of files.filter((name) => name !== "" && !name.startsWith("node_modules"))) {
    mkdirSync(dirname(join(root, file)), { recursive: true });
    cpSync(join(ROOT, file), join(root, file));
  }
  symlinkSync(join(ROOT, "node_modules"), join(root, "node_modules"));
  return { root, remove: () => rmSync(root, { recursive: true, force: true }) };
}
