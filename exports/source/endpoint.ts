export * from "../../shared/sdk/endpoint/index.ts";
