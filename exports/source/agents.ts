export * from "../../shared/client/agents/index.ts";
