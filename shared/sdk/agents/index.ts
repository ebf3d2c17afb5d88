/**
 * Starts and controls managed agents.
 *
 * ```ts
 * const agents = agentsOf(session);
 * const reviewer = await agents.spawn({ persona: "reviewer" });
 * const { note } = await agents.turn({ agent: reviewer, prompt: "Review the last commit." });
 * await agents.despawn(reviewer);
 * ```
 */
export { agentsOf } from "./agents.ts";
export { agentFailure, personaVersion } from "../../agents/client/agents.ts";
export type { Agents } from "./agents.ts";
export type { AgentGoalOptions } from "../../agents/client/manager-calls.ts";
export type { AgentAddress, LogOptions } from "../../agents/client/agents.ts";
export type { ServingOptions } from "../../agents/client/serving.ts";
export type {
  AgentEnd,
  AgentFailure,
  AgentInfo,
  AgentState,
  AskArgs,
  AskResult,
  ControlAction,
  JsonSchemaAskArgs,
  LaunchCheck,
  LogEntry,
  ManagerInfo,
  PersonaInfo,
  ProgramTurn,
  SpawnArgs,
  TurnArgs,
  TurnResult,
} from "../../agents/contract/manager-shapes.ts";
export type { AgentActivity, SteerAnswer, SteerArgs, ToolActivity } from "../../agents/contract/activity.ts";
export type { UploadedFile } from "../../agents/contract/uploads.ts";
export type { Usage } from "../../agents/contract/usage.ts";
export { attach } from "../../agents/client/attach.ts";
export type { AttachEvent, AttachOptions, Attachment, DetachReason } from "../../agents/client/attachment.ts";
export { type TransferOptions, transferTranscript } from "../../agents/client/transfer.ts";
export { type TurnControl, type TurnEnding, takeTurns } from "../../agents/client/turns.ts";
