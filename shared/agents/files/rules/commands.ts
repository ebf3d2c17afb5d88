/** What the `command` of a permission rule matches. */
import { isLocalGit, gitSubcommand, optionReader } from "./programs.ts";
import { matchesText } from "./wildcard.ts";

export type SimpleCommand = {
  /** The program, its arguments and its redirections, without quotes. */
  readonly words: readonly string[];
  /** Whether it is known not to run its arguments. */
  readonly takesText?: boolean;
};
export type CommandLine = { readonly text: string; readonly commands: readonly SimpleCommand[] };

/** How the settings of Claude Code, Gemini CLI and others name a command. */
const SHELL_TOOL = /^(?:bash|shell|shelltool|run_shell_command)\s*\((.*)\)$/is;

export const withoutTool = (rule: string): string =>
  rule === "Bash" ? "*" : (SHELL_TOOL.exec(rule)?.[1]?.trim() ?? rule);

/** Splits any text into words and operators, whatever its quotes. */
export const looseWords = (text: string): string[] =>
  text.replace(/\\\n|["'\\]/g, "").match(/[^\s;&|()<>`]+|[;&|<>]/g) ?? [];

/** Whether every shell reads this as one command, with no variable, substitution or redirection. */
export const isPlainCommand = (text: string): boolean =>
  !/[^\p{L}\p{N}_ @%+=:,./*?~^-]/u.test(text.replace(/'[^'\\]*'|"[^"$`\\]*"/g, ""));

/** Returns the command to which a rule allows further arguments. A bare `rm *` is a command in its own right. */
export function allowedPrefix(rule: string): string | undefined {
  const text = withoutTool(rule);
  return text.endsWith(":*") || (text !== rule && text.endsWith(" *")) ? text.slice(0, -2).trim() : undefined;
}

export function allowsCommand(rule: string, command: string): boolean {
  const [text, prefix] = [withoutTool(rule), allowedPrefix(rule)];
  if (command === text || command === prefix) return true;
  if (!prefix || !isPlainCommand(command)) return false;
  return command.startsWith(`${prefix} `) || command.startsWith(text.slice(0, -1));
}

/** For a rule that denies or asks. */
export function coversCommand(rule: string, line: CommandLine): boolean {
  const text = withoutTool(rule);
  // A rule such as `curl | sh` spans commands.
  const commands = /[;&|<>()`\n]/.test(text) ? [{ words: looseWords(line.text) }] : line.commands;
  // `npm run deploy:*` can mean `deploy` with any arguments, or `deploy:prod`.
  return [...new Set([text, text.replace(/:\*$/, "")])].some((pattern) => {
    const wanted = looseWords(pattern).filter((word) => !/^\*+$/.test(word));
    const hasQuotes = /["'\\]/.test(pattern);
    return commands.some(
      ({ words, takesText }: SimpleCommand) =>
        hasWords(wanted, words, takesText === true && !hasQuotes) ||
        (/\S\*\S/.test(pattern) && matchesText(`${pattern} *`, `${words.join(" ")} `)),
    );
  });
}

/** A word also matches the end of a path, as `git` does in `/usr/bin/git`. */
function isWord(wanted: string, found: string): boolean {
  const [pattern = "", word = ""] = [wanted, found].map((each) => each.replace(/^\.\/(?=.)|(?<=.)\/$/g, ""));
  if (!/[*?]/.test(pattern)) return word === pattern || word.endsWith(`/${pattern}`);
  return matchesText(pattern, word) || matchesText(`*/${pattern}`, word);
}

/** The program can be anywhere, because any other may be a wrapper such as `sudo` or `xargs`. */
function hasWords(wanted: readonly string[], words: readonly string[], takesText: boolean): boolean {
  const [program, ...args] = wanted;
  if (program === undefined) return true;
  if (program.startsWith("-")) return hasArguments(wanted, words, optionReader([]));
  const subcommand = program === "git" && /^[a-z][a-z-]*$/.test(args[0] ?? "") ? args[0] : undefined;
  const start = words.findIndex((word, at) => {
    if (takesText && at > 0 && args.length > 0 && /^\w+$/.test(program)) return false;
    // As in `$(which git) push`.
    const name = !takesText && /[)`]$/.test(word) ? (looseWords(word).at(-1) ?? "") : word;
    if (!isWord(program.toLowerCase(), name.toLowerCase())) return false;
    const found = subcommand && gitSubcommand(words, at);
    return found === subcommand || !isLocalGit(found);
  });
  if (start === -1) return false;
  const rest = words.slice(start + 1);
  return hasArguments(args, takesText ? rest : rest.flatMap(looseWords), optionReader(wanted));
}

/** Options, and the word after each, can be anywhere. Other words must be in their order. */
function hasArguments(wanted: readonly string[], given: readonly string[], read: (word: string) => string[]): boolean {
  const words = given.flatMap(read);
  let next = 0;
  return wanted.flatMap(read).every((word, at, all) => {
    if (word.startsWith("-") || all[at - 1]?.startsWith("-") === true)
      return [words, given].some((list) => list.some((found) => isWord(word, found)));
    next = words.findIndex((found, index) => index >= next && isWord(word, found)) + 1;
    return next > 0;
  });
}
