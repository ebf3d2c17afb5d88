/** `cotal/serving`: the client for durable commands over HTTP, and the adapter for the endpoints that handle them. */
export type { CallerProfile, Discovery, Disposition, OperationStatus, Receipt } from "./contract/http-shapes.ts";
export { type Reason, Refusal } from "./contract/refusals.ts";
export { type ApplicationOptions, type Invocation, servingApplication } from "./application.ts";
export {
  type Recovered,
  type SendOptions,
  ServingClient,
  type ServingClientOptions,
  type WaitOptions,
} from "./client/client.ts";
