/** A Commander command that does not mistake a user's text, such as `-Very good` or `- first item`, for an option. */
import { Command, type ParseOptionsResult } from "commander";

/** Arguments that really look like options: `-x`, `--name`, `--name=value` and `--`. */
const OPTION = /^--?[A-Za-z][\w-]*(?:=|$)|^--$/;
const VERSION = /^-V|^--version$/;
/** Hides an argument from Commander. No real argument can contain it. */
const ESCAPE = "\0";

export class TextCommand extends Command {
  override createCommand(name?: string): Command {
    return new TextCommand(name);
  }

  override parseOptions(args: string[]): ParseOptionsResult {
    if (this.parent === null) return this.parseGlobalOptions(args);
    const { operands, unknown } = super.parseOptions(args);
    // If a command without subcommands has unknown arguments and none looks like an option, they are the user's text.
    if (this.commands.length > 0 || unknown.some((arg) => OPTION.test(arg))) return { operands, unknown };
    return { operands: [...operands, ...unknown], unknown: [] };
  }

  /**
   * Commander prints the version for any argument that starts with `-V`. If a subcommand has arguments, hide `-V…` and
   * `--version` from the root parser, so that the subcommand receives them.
   */
  private parseGlobalOptions(args: string[]): ParseOptionsResult {
    // Whether the argument is an option's value. In Commander, `required` means that the option takes one.
    const isValue = (index: number): boolean =>
      this.options.some(({ long, required }) => required && long === args[index - 1]);
    const positionals = args.filter((arg, index) => !arg.startsWith("-") && !isValue(index));
    // The first positional is the subcommand's name.
    if (positionals.length < 2) return super.parseOptions(args);
    const escaped = args.map((arg, index) => (VERSION.test(arg) && !isValue(index) ? `-${ESCAPE}${arg}` : arg));
    const { operands, unknown } = super.parseOptions(escaped);
    const restore = (arg: string): string => arg.replace(`-${ESCAPE}`, "");
    return { operands: operands.map(restore), unknown: unknown.map(restore) };
  }
}
