/** `cotal run`: the commands for workflows. */
import type { Command } from "commander";
import { registerTrigger } from "../../webhooks/commands/trigger.ts";
import { registerCheck } from "../run/check.ts";
import { registerSimulate } from "../run/simulate.ts";
import { registerSchedule } from "../run/schedule.ts";
import { registerControl } from "../run/control.ts";
import { registerShow } from "../run/show.ts";
import { registerStart } from "../run/start.ts";

export function registerRun(program: Command): void {
  const run = program.command("run").description("Check, simulate and run workflows.");
  registerCheck(run);
  registerSimulate(run);
  registerStart(run);
  registerShow(run);
  registerControl(run);
  registerSchedule(run);
  registerTrigger(run);
}
