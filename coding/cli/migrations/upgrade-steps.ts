/** The steps of docs/releases/0.10.0.md that apply to a project's commands and to its own `do.js`. */
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import type { UpgradeStep } from "../../../cli/extension.ts";
import { readTeamCommands } from "../../../shared/agents/files/team-file.ts";
import { readTextFile } from "../../../shared/core/text-file.ts";
import { readWorkflow } from "../../../shared/workflows/client/read-workflow.ts";
import { WORKFLOW } from "../task/task.ts";
import { SKIPPED_TEARDOWN } from "../task/teardown.ts";
import { declaredVersion } from "../task/workflow-features.ts";
import { importsBuiltIn } from "../task/workflow.ts";
import { releaseOfCopy } from "./copied-workflows.ts";

export function codingUpgradeSteps(teamFile: string): UpgradeStep[] {
  const teardown = existsSync(teamFile) ? readTeamCommands(teamFile).get("teardown") : undefined;
  const skipsTeardown = teardown !== undefined && teardown.automatic === undefined;
  return [...(skipsTeardown ? [SKIPPED_TEARDOWN] : []), ...workflowSteps(join(dirname(teamFile), WORKFLOW))];
}

function workflowSteps(file: string): UpgradeStep[] {
  if (!existsSync(file)) return [];
  const text = readTextFile(file);
  if (releaseOfCopy(text) !== undefined || declaredVersion(text) !== undefined) return [];
  if (importsBuiltIn(readWorkflow(file).source)) return [];
  const message = `${file} has no doVersion, so cotal do now refuses --continue, --attempts, --attach, --follow and --plan`;
  return [{ message, next: "if it handles them, add: export const doVersion = 2;" }];
}
