/**
 * `cotal completion`: shell completion, derived from the Commander program. On each Tab, the shell's script runs
 * `cotal completion SHELL -- WORDS` for the candidates, and offers file names if there are none. Neither form uses a space.
 */
import { Argument, Command, Help, type Option } from "commander";
import { handle } from "./program.ts";

type AddCommands = (program: Command, args: readonly string[], listsAll: boolean) => Promise<void>;

const SCRIPTS: Readonly<Record<string, string>> = {
  bash: `_cotal() { COMPREPLY=($(cotal completion bash -- "\${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null)); }
complete -o default -F _cotal cotal`,
  zsh: `_cotal() {
  local -a found=($(cotal completion zsh -- "\${(@)words[2,CURRENT-1]}" "$PREFIX" 2>/dev/null))
  compset -P 1 '--*='
  compadd -a found || _files
}
compdef _cotal cotal`,
  fish: `function __cotal
  set -l current (commandline -ct)
  cotal completion fish -- (commandline -opc)[2..-1] "$current" 2>/dev/null
end
complete -c cotal -f -n '__cotal | string length -q' -a '(__cotal)'`,
};

const SETUP = `
With cotal on your PATH, add one line to your shell's start-up file:
  ~/.bashrc                    eval "$(cotal completion bash)"
  ~/.zshrc, after compinit     eval "$(cotal completion zsh)"
  ~/.config/fish/config.fish   cotal completion fish | source`;

export function registerCompletion(program: Command, addCommands: AddCommands): void {
  const command = program
    .command("completion")
    .description("Print a script that makes Tab complete commands, options and their choices.")
    .addArgument(new Argument("<shell>", "your shell").choices(Object.keys(SCRIPTS)))
    .argument("[words...]", "used by the script: print the candidates for the last word instead")
    .addHelpText("after", SETUP);
  handle(command, async ({ out }, shell = "", ...given) => {
    const script = SCRIPTS[shell] ?? "";
    if (given.length === 0) return out.item({ kind: "completion", script }, script);
    // Bash splits words such as `--space=main` and `nats://host` at these characters.
    const words =
      shell === "bash"
        ? given
            .join("\0")
            .replaceAll(/\0([=:@]+)\0?/g, "$1")
            .split("\0")
        : given;
    // In `--profile=adm`, only the value is completed.
    const [, option, current = ""] = /^(?:(--[^=]+)=)?([^]*)/.exec(words.pop() ?? "") ?? [];
    if (option !== undefined) words.push(option);
    const root = new Command();
    for (const globalOption of program.options) root.addOption(globalOption);
    await addCommands(root, words, true);
    const prefix = shell === "fish" && option !== undefined ? `${option}=` : "";
    const found = new Set(candidates(root, words, current.startsWith("-")).filter((word) => word.startsWith(current)));
    for (const word of found) out.item({ kind: "candidate", word }, prefix + word);
  });
}

/** Returns what may follow `words`. */
function candidates(root: Command, words: readonly string[], wantsOption: boolean): readonly string[] {
  if (words.includes("--")) return [];
  const help = new Help();
  let command = root;
  let position = 0;
  let needsValue: Option | undefined;
  const optionsOf = (each: Command | null): Option[] =>
    each === null ? [] : [...help.visibleOptions(each), ...optionsOf(each.parent)];
  const subcommands = (): Command[] => (position === 0 ? help.visibleCommands(command) : []);
  for (const word of words) {
    const subcommand = subcommands().find((each) => each.name() === word || each.aliases().includes(word));
    if (word.startsWith("-"))
      needsValue = optionsOf(command).find(({ required, long, short }) => required && [long, short].includes(word));
    else if (needsValue !== undefined) needsValue = needsValue.variadic ? needsValue : undefined;
    else if (subcommand === undefined) position += 1;
    else command = subcommand;
  }
  if (wantsOption) return optionsOf(command).flatMap(({ long }) => long ?? []);
  if (needsValue !== undefined) return needsValue.argChoices ?? [];
  return [...subcommands().map((each) => each.name()), ...(command.registeredArguments[position]?.argChoices ?? [])];
}
