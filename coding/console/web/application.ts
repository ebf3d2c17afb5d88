/** What coding tasks add to the console's pages. */
import type { WebApplication } from "../../../console/web/extension.ts";
import { isTaskInput } from "../../contract/task.ts";
import { ReviewOrApproval } from "./approval.tsx";
import { ChangeCard, ChangeLine, Reports, ToolCallWithDiff, isChange } from "./approvals.tsx";
import { aboutNote } from "./notes.ts";
import { TaskBoxIn, useTaskPlace } from "./review/task-box.tsx";
import { RunDetails, hasStages, isPlan } from "./run.tsx";
import { TaskAgain } from "./task-again.tsx";

export const CODING: WebApplication = {
  isChange,
  ChangeLine,
  ChangeCard,
  ApprovalView: ReviewOrApproval,
  BeforeQuestion: Reports,
  aboutNote,
  ToolCall: ToolCallWithDiff,
  hasStages,
  showsWaits: isPlan,
  RunDetails,
  isOwnInput: isTaskInput,
  RunAgain: TaskAgain,
  useStartPlace: useTaskPlace,
  StartForm: TaskBoxIn,
};
