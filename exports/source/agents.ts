export * from "../../shared/sdk/agents/index.ts";
// These two replace the core's.
export { type Agents, agentsOf } from "../../shared/changes/sdk.ts";
export type * from "../../shared/changes/sdk.ts";
