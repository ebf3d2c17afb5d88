/** Finds the commands that a shell could run for a command line, including those in quotes, as in `sh -c "git push"`. */
import type { Command } from "unbash";
import { type CommandLine, type SimpleCommand, looseWords } from "../../../../shared/agents/files/rules/commands.ts";
import { printsText, takesOnlyText } from "../../../../shared/agents/files/rules/programs.ts";
import { nodesIn } from "../../../../shared/core/shell-syntax.ts";

/** `isComplete` is false if the line is not valid Bash, or is nested too deeply to read all of it. */
export type ParsedLine = CommandLine & { readonly isComplete: boolean };

/** Nested text is read again at each level of nesting. This limits the total, as a multiple of the line's length. */
const MAX_PASSES = 32;

export function parseCommandLine(text: string): ParsedLine {
  const commands: SimpleCommand[] = [];
  const scripts = new Set([text]);
  let isComplete = true;
  let remaining = MAX_PASSES * text.length;
  for (const script of scripts) {
    const { found, hasErrors } = commandsIn(script);
    const runsNothing = found.every((words) => takesOnlyText(words) || printsText(words));
    for (const words of found) {
      if ((remaining -= words.join("").length) < 0) return { text, commands, isComplete: false };
      const takesText = runsNothing || takesOnlyText(words);
      commands.push({ words, takesText });
      for (const word of takesText ? [] : words) {
        if (/[\s;&|()<>`"']/.test(word)) scripts.add(word.replace(/^[\w.-]+=!?/, ""));
      }
    }
    if (!hasErrors) continue;
    // Quoted text is often in another language, as in `python -c "os.system('git push')"`.
    for (const part of script.split(/[;&|]|(?<!\\)\n/)) commands.push({ words: looseWords(part) });
    if (script === text) isComplete = false;
  }
  return { text, commands, isComplete };
}

/** Returns the words of each command. A list of words elsewhere, as in a `for` loop, counts as a command too. */
function commandsIn(script: string): { found: string[][]; hasErrors: boolean } {
  const found: string[][] = [];
  let hasErrors = false;
  for (const node of nodesIn(script)) {
    if (node.type === "Script") hasErrors ||= (node.errors ?? []).length > 0;
    if (node.type === "For") found.push(["for", ...(node.wordlist ?? []).flatMap(wordsOf)]);
    if (node.type === "Redirected") found.push(node.redirects.flatMap(wordsOf));
    if (node.type === "Command") {
      const assignments = node.prefix.filter(({ type }) => type === "Assignment");
      found.push([...assignments, ...(node.name ? [node.name] : []), ...node.args, ...node.redirects].flatMap(wordsOf));
    }
  }
  return { found, hasErrors };
}

function wordsOf(node: Command["suffix"][number]): string[] {
  if (node.type === "Word") return [node.value];
  if (node.type === "Assignment") return [node.value.type === "Word" ? `${node.name}=${node.value.value}` : node.text];
  return [node.type === "HereDoc" ? node.body.text : (node.target?.value ?? "")];
}
