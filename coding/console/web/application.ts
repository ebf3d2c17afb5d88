/** What coding tasks add to the console's pages. */
import type { WebApplication } from "../../../console/web/extension.ts";
import { ReviewOrApproval } from "./approval.tsx";
import { ChangeCard, ChangeLine, Reports, ToolCallWithDiff, isChange } from "./approvals.tsx";
import { TaskBoxIn, useTaskPlace } from "./review/task-box.tsx";
import { RunDetails, hasStages, isPlan } from "./run.tsx";

export const CODING: WebApplication = {
  isChange,
  ChangeLine,
  ChangeCard,
  ApprovalView: ReviewOrApproval,
  BeforeQuestion: Reports,
  ToolCall: ToolCallWithDiff,
  hasStages,
  showsWaits: isPlan,
  RunDetails,
  useStartPlace: useTaskPlace,
  StartForm: TaskBoxIn,
};
