/**
 * The API for custom endpoints. Declare commands with `defineCluster`, implement them with `handlersOf`, and serve them
 * with `hostEndpoint`.
 */
export {
  type ClusterDeclaration,
  DEFAULT_CEILING,
  defineAction,
  defineCluster,
} from "../../endpoints/contract/schema/declare.ts";
export { CotalError, ErrorCode, Outcome } from "../../core/contract/errors.ts";
export { type CheckpointRequest, type Checkpoints, checkpointToken } from "../../checkpoints/client/checkpoints.ts";
export type { ApprovalRequest, Checkpoint } from "../../checkpoints/contract/shapes.ts";
export { AuthzMode } from "../../endpoints/contract/wire/modes.ts";
export {
  type CallContext,
  type Guard,
  type HandlerTable,
  type Handlers,
  handlersOf,
} from "../../endpoints/server/handlers.ts";
export type { ActionContext, CheckpointOptions } from "../../endpoints/server/handlers.ts";
export type { DescribeFilter, DescribeRequest } from "../../endpoints/server/describe-filter.ts";
export { UncertainOutcome } from "../../actions/contract/goal.ts";
export { hostEndpoint } from "./host.ts";
export type { Host, HostedEndpoint } from "./host-types.ts";
export {
  type GuardDecision,
  defineGuard,
  governedTraits,
  guardedBy,
  priced,
} from "../../delegation/governed/declare.ts";
export type { ArgumentLimits, GuardRequest } from "../../delegation/contract/guards.ts";
export { defineSession } from "./sessions.ts";
export type { SessionContext, SessionFunction } from "../../endpoints/server/handlers.ts";
export { definePool, registerVirtualEndpoint } from "./pools.ts";
export {
  type WorkFunction,
  type WorkItem,
  type Worker,
  type WorkerOptions,
  startWorker,
} from "../../pools/worker/worker.ts";
export { type Services, type ServicesWithHistory, servicesOf } from "../../user-services/client.ts";
export type { CallerGrant, ServiceCaller, ServiceStatus } from "../../user-services/contract/commands.ts";
export type { ServiceOptions } from "./user-service.ts";
export type { Emit } from "./events.ts";
export { type RecordDeclaration, type Records, type TypedRecord, defineRecord } from "./records.ts";
/** The zod that this package uses. Schemas built with it match the types above, whichever zod the application has. */
export { z } from "zod";
