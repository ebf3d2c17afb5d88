/** Starts the tracking of one space's requests. */
import type { NatsConnection } from "@nats-io/transport-node";
import type { Caller } from "../../../shared/core/contract/principals.ts";
import { type SpaceScope, stopSignal } from "../../../shared/daemon/scope.ts";
import type { HandlerTable } from "../../../shared/endpoints/server/serve.ts";
import type { RequestCommandArgs, RequestCommandAnswer } from "../../../shared/messaging/contract/requests.ts";
import { handleRequest } from "./command.ts";
import type { RequestContext } from "./context.ts";
import { operatorHandlers } from "./operator/commands.ts";
import { createReplyIndex } from "./reply-index.ts";
import { type FindWaiting, sweepRequests } from "./sweep.ts";

export type RequestTracker = {
  readonly handle: (args: RequestCommandArgs, caller: Caller) => Promise<RequestCommandAnswer>;
  readonly findWaiting: FindWaiting;
  readonly operatorHandlers: HandlerTable;
};

type TrackerOptions = Omit<RequestContext, "space" | "replies" | "front"> & {
  readonly openFront: () => Promise<NatsConnection>;
};

export function trackRequests(scope: SpaceScope, { openFront, ...options }: TrackerOptions): RequestTracker {
  const { space } = scope;
  let opening: Promise<NatsConnection> | undefined;
  const front = (): Promise<NatsConnection> =>
    (opening ??= openFront().catch((error: unknown) => {
      opening = undefined;
      throw error;
    }));
  const context = { ...options, space, front, replies: createReplyIndex(options.store, space) };
  const findWaiting = sweepRequests(context, stopSignal(scope));
  return {
    handle: (args, caller) => handleRequest(context, args, caller),
    operatorHandlers: operatorHandlers(context),
    findWaiting,
  };
}
