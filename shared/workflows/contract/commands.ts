/** Contract of the `workflow` endpoint. `shared/grants` defines who may call each command. */
import { z } from "zod";
import { defineCluster } from "../../endpoints/contract/schema/declare.ts";
import * as shape from "./shapes.ts";

const read = { class: "ephemeral", effect: "read" } as const;
const write = { class: "ephemeral", effect: "write" } as const;

export const WORKFLOW_CLUSTER = defineCluster({
  urn: "ai.cotal.workflow.v1",
  revision: 1,
  commands: [
    { name: "run-start", ...write, input: shape.StartArgs, output: shape.Started },
    { name: "run-fork", ...write, input: shape.ForkArgs, output: shape.Started },
    { name: "run-list", ...read, input: shape.ListArgs, output: shape.RunPage },
    { name: "run-show", ...read, input: shape.ShowArgs, output: shape.Run },
    { name: "run-steps", ...read, input: shape.StepsArgs, output: shape.StepPage },
    { name: "run-answer", ...write, input: shape.AnswerArgs, output: shape.Answered },
    { name: "run-cancel", ...write, input: shape.CancelArgs, output: shape.RunSummary },
    { name: "run-resume", ...write, input: shape.RunArgs, output: shape.RunSummary },
    { name: "run-migrate", ...write, input: shape.MigrateArgs, output: shape.Migrated },
    { name: "run-prune", ...write, input: shape.PruneArgs, output: shape.Pruned },
    { name: "schedule-set", ...write, input: shape.ScheduleSetArgs, output: shape.Schedule },
    { name: "schedule-list", ...read, input: z.strictObject({}), output: shape.ScheduleList },
    { name: "schedule-delete", ...write, input: shape.ScheduleDeleteArgs, output: shape.Schedule },
  ],
});
