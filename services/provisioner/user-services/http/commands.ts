/** Serves the requests that the auth service forwards from its two routes for unattended services, once it has verified their tokens. */
import { createKeyedQueue } from "../../../../shared/core/async/keyed-queue.ts";
import { type HandlerTable, handlersOf } from "../../../../shared/endpoints/server/handlers.ts";
import {
  type AuthorityRequest,
  type ForwardedAnswer,
  type Proved,
  SERVICE_HTTP_CLUSTER,
} from "../../../../shared/user-services/contract/http.ts";
import type { SpaceContext } from "../../context.ts";
import { type ServiceContext, requireSignIn } from "../store.ts";
import { Denial, answerOfDenial } from "./denials.ts";
import { hostOperation } from "./host.ts";
import { register } from "./register.ts";
import { serve } from "./serve.ts";
import { readStatus } from "./status.ts";

export function serviceHttpHandlers(context: SpaceContext, state: ServiceContext["state"]): HandlerTable {
  // A client that repeats a request too early then waits for the first attempt, and gets its answer.
  const enqueue = createKeyedQueue();
  return handlersOf(SERVICE_HTTP_CLUSTER, {
    "service-host": ({ granter, request }) => {
      const run = () => hostOperation(requireSignIn(context, state), granter, request);
      return "requestId" in request ? enqueue(request.requestId, run) : run();
    },
    "service-instance": ({ proved, request }) => instanceOperation(requireSignIn(context, state), proved, request),
  });
}

export function instanceOperation(
  context: ServiceContext,
  proved: Proved,
  request: AuthorityRequest,
): Promise<ForwardedAnswer> {
  return dispatch(context, proved, request).catch(answerOfDenial);
}

async function dispatch(context: ServiceContext, proved: Proved, request: AuthorityRequest): Promise<ForwardedAnswer> {
  if (request.operation === "status") return { state: "status", status: await readStatus(context, proved, request) };
  if (request.operation !== "register")
    return serve(context, proved.kind === "owner" ? proved.person.owner : proved.witness.owner, request);
  if (proved.kind !== "owner") throw new Denial("permission-denied", "only an owner can register", "send an ID token");
  const { uid, ...principal } = proved.person;
  return register(context, { principal, uid }, request);
}
