export * from "../../shared/sdk/agents/index.ts";
// These two replace the core's.
export { type Agents, agentsOf } from "../../coding/client/agents.ts";
export type * from "../../coding/client/agents.ts";
