/**
 * The API for custom endpoints. Declare commands with `defineCluster`, implement them with `handlersOf`, and serve them
 * with `hostEndpoint`.
 */
export { type ClusterDeclaration, DEFAULT_CEILING, defineAction, defineCluster } from "../protocol/contract/declare.ts";
export { CotalError, ErrorCode, Outcome } from "../protocol/base/errors.ts";
export { type CheckpointRequest, type Checkpoints, checkpointToken } from "../client/checkpoints/checkpoints.ts";
export type { ApprovalRequest, Checkpoint } from "../protocol/api/checkpoint-shapes.ts";
export { AuthzMode } from "../protocol/endpoint/modes.ts";
export { type CallContext, type Guard, type HandlerTable, type Handlers, handlersOf } from "../serve/handlers.ts";
export type { ActionContext, CheckpointOptions } from "../serve/handlers.ts";
export { UncertainOutcome } from "../protocol/journal/goal.ts";
export { type Host, type HostedEndpoint, hostEndpoint } from "./host.ts";
export { type GuardDecision, defineGuard, governedTraits, guardedBy, priced } from "./governed/declare.ts";
export type { ArgumentLimits, GuardRequest } from "../protocol/signed/guards.ts";
export { definePool, registerVirtualEndpoint } from "./pools/declare.ts";
export { type WorkFunction, type WorkItem, type Worker, type WorkerOptions, startWorker } from "./pools/worker.ts";
export { type Services, servicesOf } from "../client/user-services/services.ts";
export type { ServiceCaller, ServiceStatus } from "../protocol/user-services/contract.ts";
export type { ServiceOptions } from "./user-service.ts";
export type { Emit } from "./events.ts";
export { type RecordDeclaration, type Records, type TypedRecord, defineRecord } from "./records.ts";
/** The zod that this package uses. Schemas built with it match the types above, whichever zod the application has. */
export { z } from "zod";
