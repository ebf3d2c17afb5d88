/** Connects a command's handler to Commander, giving it parsed options, an output and the target space. */
import type { Command } from "commander";
import { warnOfOtherProject } from "./core/connection/project-notices.ts";
import { type CommonOptions, type Target, resolveTarget } from "./core/connection/target.ts";
import { Exit } from "./core/exit.ts";
import { type Output, createOutput } from "./core/output/output.ts";

export type Invocation<O> = {
  readonly options: O & CommonOptions;
  readonly out: Output;
  /** Resolves `--server`, `--space` and `--state`. Throws a usage error if they are invalid. */
  readonly target: () => Target;
};

/** Returns an exit code, or nothing for success. */
export type Handler<O> = (invocation: Invocation<O>, ...args: string[]) => Promise<Exit | void>;

/** Handler results by root command. Commander discards what an action returns. */
const exitCodes = new WeakMap<Command, Exit>();

/** Sets a command's handler. Its options include those of the parent commands. */
export function handle<O extends object>(command: Command, handler: Handler<O>): void {
  command.action(async (...values: unknown[]) => {
    const options = command.optsWithGlobals<O & CommonOptions>();
    // A variadic argument is an array, and an omitted one is undefined.
    const args = values
      .slice(0, command.registeredArguments.length)
      .flat()
      .filter((value) => typeof value === "string");
    const out = createOutput(options.json === true);
    let isFirstUse = true;
    const target = (): Target => {
      const resolved = resolveTarget(options);
      if (isFirstUse) warnOfOtherProject(out, options, resolved);
      isFirstUse = false;
      return resolved;
    };
    const code = await handler({ options, out, target }, ...args);
    if (typeof code === "number") exitCodes.set(rootOf(command), code);
  });
}

/** Returns the exit code of the handler that `program` ran. */
export function exitCodeOf(program: Command): Exit {
  return exitCodes.get(program) ?? Exit.Done;
}

function rootOf(command: Command): Command {
  return command.parent === null ? command : rootOf(command.parent);
}
