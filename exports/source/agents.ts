export * from "../../shared/agents/client/index.ts";
