/** Names a received request in the calls that are made for it, and lets a service find out whom such a call is for. */
import pLimit from "p-limit";
import { type CotalError, ErrorCode, notExecuted, toCotalError } from "../../core/contract/errors.ts";
import type { DeliveryCommand } from "../../endpoints/client/builtin-digests.ts";
import type { Call } from "../../endpoints/client/caller.ts";
import type { MadeFor } from "../../endpoints/contract/wire/made-for.ts";
import { EndpointName } from "../../endpoints/contract/wire/names.ts";
import type { ConfirmRequester } from "../../endpoints/server/requester.ts";
import { type Requester, RequesterAnswer, type RequesterArgs, unconfirmedWork } from "../contract/requester.ts";
import { requestIdOf, shortDigest } from "../contract/requests.ts";

/** Shorter than a call's default deadline, so that the caller learns that nothing ran. */
const DEADLINE_MS = 4000;
/** Stays below the delivery service's limit for one caller. */
const MAX_CONCURRENT = 16;

/** Returns undefined for a plain message, which has no record that could confirm it. */
export function madeForRequest(messageId: string, sender: string): MadeFor | undefined {
  const id = requestIdOf(messageId);
  return id === undefined ? undefined : { kind: "request", sender, id, messageDigest: shortDigest(messageId) };
}

/** Throws like a `ConfirmRequester`. `onFault` gets the reason for an `unavailable`, which the caller does not. */
export async function askForRequester(
  call: Call,
  args: RequesterArgs,
  onFault?: (error: CotalError) => void,
): Promise<Requester> {
  const command = "requester" satisfies DeliveryCommand;
  const { data } = await call(EndpointName.Delivery, command, args, { deadlineMs: DEADLINE_MS }).catch(
    (thrown: unknown) => {
      const error = toCotalError(thrown);
      onFault?.(error);
      const next = "try again; if it keeps failing, run cotal doctor, and renew the credential of the endpoint's host";
      throw notExecuted(ErrorCode.Unavailable, `cannot find out whom the call is for (${error.code})`, next);
    },
  );
  const { requester } = RequesterAnswer.parse(data);
  if (requester === undefined) throw unconfirmedWork();
  return requester;
}

export function confirmingRequesters(call: Call, onFault?: (error: CotalError) => void): ConfirmRequester {
  const limit = pLimit(MAX_CONCURRENT);
  return ({ caller: { principal, uid }, madeFor, acceptedAt }) =>
    limit(askForRequester, call, { caller: { ...principal, uid }, madeFor, acceptedAt }, onFault);
}
