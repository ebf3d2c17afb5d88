export * from "../../shared/sdk/index.ts";
