/** What coding tasks add to the CLI. Every command loads this file, so it imports everything on demand. */
import type { CliApplication } from "../../cli/extension.ts";

export const CODING: CliApplication = {
  commands: [
    {
      name: "do",
      summary: "Have agents code, test, review and land a task",
      load: async () => (await import("./commands/do.ts")).registerDo,
    },
    {
      name: "review",
      summary: "Test and review a branch or a pull request",
      load: async () => (await import("./commands/review.ts")).registerReview,
    },
  ],
  subcommands: {
    run: async () => (await import("./commands/run.ts")).extendRun,
    manager: async () => (await import("./commands/manager-move.ts")).registerMove,
  },
  stepViews: async () => (await import("./progress/step-views.ts")).STEP_VIEWS,
  follower: async () => (await import("./follower.ts")).followStages,
  doctor: async () => (await import("./doctor.ts")).DOCTOR_CHECKS,
  upgradeSteps: async () => (await import("./migrations/upgrade-steps.ts")).codingUpgradeSteps,
  triggers: async () => (await import("./triggers/hooks.ts")).TRIGGER_HOOKS,
  mcpTools: async (invocation) => [(await import("./review/mcp-tool.ts")).reviewTool(invocation)],
  projectRequests: async () => (await import("./project-requests.ts")).TASK_REQUESTS,
};
