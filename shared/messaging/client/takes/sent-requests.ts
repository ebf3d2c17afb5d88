/** Implements `session.asked`: status and cancellation of role requests (§8.1). */
import { CotalError, ErrorCode, Outcome, malformedReply } from "../../../core/contract/errors.ts";
import { AnycastStatus } from "../../contract/anycast.ts";
import { EndpointName } from "../../../endpoints/contract/wire/grammar.ts";
import type { Call } from "../../../endpoints/client/caller.ts";
import type { Identity } from "../../../identity/client/identity.ts";
import type { Asked, AskedRequest } from "../../../sdk/session/types.ts";
import type { DeliveryCommand } from "../../../endpoints/client/builtin-digests.ts";

export function createSentRequests(call: Call, mode: Identity["mode"], deadlineMs: number): Asked {
  const callCommand = async (command: DeliveryCommand, { seq, id }: AskedRequest): Promise<AnycastStatus> => {
    if (mode === "open") throw openSpaceError();
    const args = { seq, ...(id === undefined ? {} : { id }) };
    const { data } = await call(EndpointName.Delivery, command, args, { deadlineMs });
    const status = AnycastStatus.safeParse(data);
    if (status.success) return status.data;
    throw malformedReply(`the reply to ${command} is malformed`, Outcome.Unknown);
  };
  return {
    status: (request) => callCommand("anycast-status", request),
    cancel: (request) => callCommand("anycast-cancel", request),
  };
}

function openSpaceError(): CotalError {
  return new CotalError(ErrorCode.FailedPrecondition, "role requests are not tracked in an open space", {
    outcome: Outcome.NotExecuted,
    next: "ask the role's holder, or use a space with authentication",
  });
}
