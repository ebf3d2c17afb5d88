/** Whom the work that waits for an approval is for, as people are told. The console imports this, and cannot load Zod. */
import { isObject } from "../../core/contract/json.ts";
import type { Requester } from "../../endpoints/contract/wire/made-for.ts";
import { EndpointName } from "../../endpoints/contract/wire/names.ts";
import { PERSON_ACTOR } from "../../identity/contract/people.ts";
import type { HeldCall } from "./held-call.ts";
import type { ApprovalRequest } from "./shapes.ts";

type Waiting = { readonly endpoint: string; readonly approval: ApprovalRequest; readonly call?: HeldCall | undefined };

const isRequester = (value: unknown): value is Requester => isObject(value) && typeof value["id"] === "string";

/**
 * Returns an agent's held call, or a run's requester in the same form. A run that its owner has started for themselves counts
 * as their own agent. Any endpoint can write `details`, so only the workflow host's count.
 */
export function forWhom({ endpoint, approval, call }: Waiting): HeldCall {
  const { requester } = endpoint === EndpointName.Workflow && isObject(approval.details) ? approval.details : {};
  if (!isRequester(requester)) return call ?? {};
  return { requester, isOwnAgent: requester.id === `${approval.owner}.${PERSON_ACTOR}` };
}
