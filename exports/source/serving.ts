export * from "../../shared/serving/index.ts";
