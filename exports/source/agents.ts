export * from "../../shared/sdk/agents/index.ts";
