/** Implements `requester` of a handler's context. */
import { ErrorCode, badRequest, notExecuted } from "../../core/contract/errors.ts";
import { type Caller, dotForm } from "../../core/contract/principals.ts";
import { MadeFor, type Requester } from "../contract/wire/made-for.ts";

export type Claim = {
  readonly caller: Caller;
  readonly madeFor: MadeFor;
  /** For an action, which can run after the work has ended. In epoch milliseconds. */
  readonly acceptedAt?: number | undefined;
};

/** Throws `failed-precondition` if the claim is false, and `unavailable` if that cannot be decided now. */
export type ConfirmRequester = (claim: Claim) => Promise<Requester>;

/** `given` is the envelope's `madeFor`. It is read only now, so a handler that never asks pays nothing. */
export async function findRequester(
  confirm: ConfirmRequester | undefined,
  given: unknown,
  call: Omit<Claim, "madeFor">,
): Promise<Requester> {
  const id = dotForm(call.caller.principal);
  if (given === undefined) return { id };
  const madeFor = MadeFor.safeParse(given).data;
  if (madeFor === undefined) throw badRequest("madeFor is malformed", "pass on that of your request or turn unchanged");
  if (madeFor.kind === "thread") return { id, thread: madeFor.thread };
  if (confirm === undefined) throw notExecuted(ErrorCode.Unimplemented, "this endpoint cannot confirm a requester");
  return confirm({ ...call, madeFor });
}
