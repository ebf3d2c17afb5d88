/** Whom a request or a call is for. See docs/teams/requester.md. */
import { z } from "zod";
import { type CotalError, ErrorCode, notExecuted } from "../../core/contract/errors.ts";
import { CallerRef, MadeFor, Requester } from "../../endpoints/contract/wire/made-for.ts";

export { Requester };

/** Names the requester in the `_meta` of an MCP call, and in the metadata of an A2A message. */
export const REQUESTER_KEY = "ai.cotal.requester";

export const RequesterArgs = z.union([
  /** A service passes on the caller in a request's subject, and the `madeFor` in its envelope. */
  z.strictObject({ caller: CallerRef, madeFor: MadeFor, acceptedAt: z.number().optional() }),
  /** For a run that is started instead of a child of this request. */
  z.strictObject({ parent: z.object({ sender: z.string(), messageId: z.string() }) }),
]);
export type RequesterArgs = z.infer<typeof RequesterArgs>;

/** `requester` is absent if the work is not confirmed. An error would count against the service, for its caller's fault. */
export const RequesterAnswer = z.looseObject({ requester: Requester.optional() });
export type RequesterAnswer = z.infer<typeof RequesterAnswer>;

export const unconfirmedWork = (): CotalError =>
  notExecuted(
    ErrorCode.FailedPrecondition,
    "the request, run or turn that this is made for has ended, or is not yours",
    "stop working on it",
  );
