/**
 * Forwards endpoint registration to the auth service, which writes the ledger in a space with sign-in. `assign` gives a
 * name its owner, `begin` freezes an instance's gate, `open` opens it, and `enter` records the instance's credential.
 */
import { AuthCommand, ServiceCommand } from "../../../shared/grants/commands.ts";
import type { ServingLedger } from "../../../shared/ledger/serving/types.ts";
import { CotalError, ErrorCode } from "../../../shared/protocol/base/errors.ts";
import { ServingAnswer, type ServingArgs } from "../../../shared/protocol/api/auth-shapes.ts";
import { EndpointName } from "../../../shared/protocol/endpoint/names.ts";
import type { OneShotCall } from "../../../shared/service/calls.ts";
import { InstanceLoginAnswer } from "../../../shared/protocol/api/identity-shapes.ts";
import type { InstanceLogin } from "../../../shared/protocol/ledger/login-rows.ts";
import { addBuiltinEndpoint } from "../../../shared/client/rpc/builtin-digests.ts";
import {
  SERVICE_AUTHORITY_CLUSTER,
  StepAnswer,
  type StepArgs,
} from "../../../shared/protocol/user-services/contract.ts";

/** Long enough for a takeover, which waits for pending logins before it counts connections. */
const DEADLINE_MS = 20_000;
/** For `held`, which lists frozen gates. Short, because it is one of many checks under a shared deadline. */
const LIST_DEADLINE_MS = 3_000;

export function remoteServingLedger(send: OneShotCall): ServingLedger {
  const call = async (args: ServingArgs, deadlineMs = DEADLINE_MS) =>
    ServingAnswer.parse(await send(EndpointName.Auth, AuthCommand.Serving, args, deadlineMs));
  return {
    assign: async (request) => void (await call({ step: "assign", ...request })),
    begin: async ({ instanceId, ...request }) => {
      const { begun } = await call({ step: "begin", ...request, ...(instanceId === undefined ? {} : { instanceId }) });
      if (begun !== undefined) return begun;
      throw unexpectedResponse("the auth service's response has no registration");
    },
    open: async (request) => void (await call({ step: "open", ...request })),
    enter: async (request) => void (await call({ step: "enter", ...request })),
    held: async (cursor) => {
      const request: ServingArgs = { step: "held", ...(cursor === undefined ? {} : { cursor }) };
      const { held } = await call(request, LIST_DEADLINE_MS);
      if (held === undefined) throw unexpectedResponse("the auth service's response has no list of gates");
      const { cursor: next, gates, unreadable } = held;
      return { gates, unreadable, ...(next === undefined ? {} : { cursor: next }) };
    },
  };
}

/** Returns the JWT that directs an endpoint instance's logins to the auth callout. */
export async function requestCalloutJwt(send: OneShotCall, login: InstanceLogin): Promise<string> {
  return InstanceLoginAnswer.parse(await send(EndpointName.Auth, AuthCommand.InstanceLogin, login, DEADLINE_MS)).jwt;
}

/** Runs one step, such as `stage` or `renew`, on the instance authority of a user-owned service. */
export async function requestServiceStep(send: OneShotCall, args: StepArgs): Promise<StepAnswer> {
  addBuiltinEndpoint(EndpointName.Auth, SERVICE_AUTHORITY_CLUSTER);
  return StepAnswer.parse(await send(EndpointName.Auth, ServiceCommand.Authority, args, DEADLINE_MS));
}

const unexpectedResponse = (message: string) =>
  new CotalError(ErrorCode.Internal, message, {
    next: "check that the auth service and the provisioner run the same version",
  });
