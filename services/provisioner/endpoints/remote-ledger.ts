/**
 * The provisioner's requests to the auth service. In a space with sign-in, only the auth service writes the ledger, so
 * the provisioner asks it to store what registering an endpoint needs. In a static space it writes those rows itself.
 */
import type { RegistrationLedger } from "../../../shared/identity/server/instances/types.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { RegistrationStepAnswer, type RegistrationStepArgs } from "../../../shared/identity/contract/shapes.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import type { OneShotCall } from "../../../shared/daemon/calls.ts";
import { InstanceLoginAnswer } from "../../../shared/identity/contract/managed-identities.ts";
import type { InstanceLogin } from "../../../shared/identity/rows/logins.ts";
import { addBuiltinEndpoint, type AuthCommand } from "../../../shared/endpoints/client/builtin-digests.ts";
import {
  SERVICE_AUTHORITY_CLUSTER,
  StepAnswer,
  type StepArgs,
} from "../../../shared/user-services/contract/commands.ts";
import type { CommandName } from "../../../shared/endpoints/contract/schema/declare.ts";

/** Long enough for a takeover, which waits for pending logins before it counts connections. */
const DEADLINE_MS = 20_000;
/** For listing frozen gates. Short, because it is one of many checks under a shared deadline. */
const LIST_DEADLINE_MS = 3_000;

/**
 * Implements `RegistrationLedger`, which describes each method. All of them send the auth service's command `serving`,
 * with the method's name as `step`.
 */
export function remoteRegistrationLedger(send: OneShotCall): RegistrationLedger {
  const runStep = async (args: RegistrationStepArgs, deadlineMs = DEADLINE_MS) =>
    RegistrationStepAnswer.parse(await send(EndpointName.Auth, "serving" satisfies AuthCommand, args, deadlineMs));
  return {
    assign: async (request) => {
      await runStep({ step: "assign", ...request });
    },
    begin: async ({ instanceId, ...request }) => {
      const { begun: registration } = await runStep({
        step: "begin",
        ...request,
        ...(instanceId === undefined ? {} : { instanceId }),
      });
      if (registration !== undefined) return registration;
      throw unexpectedResponse("the auth service's response has no registration");
    },
    open: async (request) => {
      await runStep({ step: "open", ...request });
    },
    enter: async (request) => {
      await runStep({ step: "enter", ...request });
    },
    held: async (cursor) => {
      const request: RegistrationStepArgs = { step: "held", ...(cursor === undefined ? {} : { cursor }) };
      const { held: page } = await runStep(request, LIST_DEADLINE_MS);
      if (page === undefined) throw unexpectedResponse("the auth service's response has no list of gates");
      const { cursor: next, gates, unreadable } = page;
      return { gates, unreadable, ...(next === undefined ? {} : { cursor: next }) };
    },
  };
}

/** Records an endpoint instance's login, and returns its sentinel: the JWT that sends it to the auth callout. */
export async function recordInstanceLogin(send: OneShotCall, login: InstanceLogin): Promise<string> {
  return InstanceLoginAnswer.parse(
    await send(EndpointName.Auth, "instance-login" satisfies AuthCommand, login, DEADLINE_MS),
  ).jwt;
}

/** Runs one step, such as `stage` or `renew`, on the instance authority of a user-owned service. */
export async function requestServiceStep(send: OneShotCall, args: StepArgs): Promise<StepAnswer> {
  addBuiltinEndpoint(EndpointName.Auth, SERVICE_AUTHORITY_CLUSTER);
  return StepAnswer.parse(
    await send(
      EndpointName.Auth,
      "service-authority" satisfies CommandName<typeof SERVICE_AUTHORITY_CLUSTER>,
      args,
      DEADLINE_MS,
    ),
  );
}

const unexpectedResponse = (message: string) =>
  new CotalError(ErrorCode.Internal, message, {
    next: "check that the auth service and the provisioner run the same version",
  });
