export * from "../../shared/workflows/client/index.ts";
