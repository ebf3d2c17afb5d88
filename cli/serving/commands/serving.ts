/** `cotal serving`: durable commands over HTTP. */
import type { Command } from "commander";
import { addCallerCommands } from "../caller.ts";
import { addOperatorCommands } from "../operator.ts";

export function registerServing(program: Command): void {
  const serving = program
    .command("serving")
    .description("Let outside systems send signed commands over HTTP, each with one recorded outcome.");
  addOperatorCommands(serving.commandsGroup("For the operator:"));
  addCallerCommands(serving.commandsGroup("For callers:"));
}
