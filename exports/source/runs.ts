export * from "../../shared/client/runs/index.ts";
