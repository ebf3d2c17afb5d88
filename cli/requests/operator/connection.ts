/** The operator's calls for every sender's requests, for `cotal task` and the console. */
import { existsSync } from "node:fs";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { type Call, callBuiltin } from "../../../shared/endpoints/client/caller.ts";
import { watchRestarts } from "../../../shared/endpoints/client/restart-wait.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import { trustPaths } from "../../../shared/identity/keys/folder.ts";
import {
  REQUEST_ADMIN_CLUSTER,
  REQUEST_ADMIN_LIMITS,
  type RequestDetails,
  type RequestEntry,
  type RequestFilter,
  type RequestListArgs,
  type RequestPage,
  type Retried,
  type RetryArgs,
  type TaskWork,
  isActorPattern,
} from "../../../shared/requests/contract/admin.ts";
import { type RequestStatus, statusOfReport } from "../../../shared/requests/contract/status.ts";
import type { TotalsArgs, TotalsPage } from "../../../shared/requests/contract/totals.ts";
import { withClient } from "../../core/connection/operator.ts";
import type { Target } from "../../core/connection/target.ts";
import { adminCredentials, isOperator } from "../../identity/identity.ts";
import type { Invocation } from "../../program.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import { listPeople, namesOf } from "../../../shared/messaging/client/presence/people.ts";
import { personAddress } from "../../../shared/messaging/client/publish/recipient.ts";

const DEADLINE = { deadlineMs: 15_000 };

export const canActAsOperator = ({ auth, state, space }: Target): boolean =>
  auth === "open" || existsSync(trustPaths(state).operatorCreds(space));

/** Connects as the operator, unless the command names other credentials. The calls wait while delivery restarts. */
export async function withOperator<T>(
  { options, out, target: getTarget }: Invocation<object>,
  use: (call: Call) => Promise<T>,
): Promise<T> {
  const target = getTarget();
  const credentials = await adminCredentials(target, options, out);
  try {
    return await withClient(target, credentials, ({ call }) =>
      use(watchRestarts(call, [EndpointName.Delivery]).waiting()),
    );
  } catch (thrown) {
    if (!isCode(thrown, ErrorCode.PermissionDenied) || isOperator(credentials)) throw thrown;
    const next = "run it without --as or --creds, where the space's state directory is";
    throw notExecuted(ErrorCode.PermissionDenied, "only the operator can do this", next);
  }
}

export type Paging = { readonly limit: number; readonly cursor?: number | undefined };

/** `requester` is any name under which a requester is shown. */
export type ListFilter = Omit<RequestListArgs, keyof Paging | "person">;

/** A member's name comes before an actor's. A person whom a publication has admitted can have the same name as either. */
async function requesterFilter(call: Call, name: string): Promise<Pick<RequestFilter, "requester" | "person">> {
  const member = personAddress(namesOf(await listPeople({ call })), name);
  const actor = member === undefined ? name.replaceAll("-", "_") : dotForm(member);
  return { requester: isActorPattern(actor) ? actor : undefined, person: name };
}

/** Returns fewer than `limit` only if there are no more, or if `searchMs` has passed. Then the page has a cursor. */
export async function listRequests(
  call: Call,
  filter: ListFilter,
  { limit, cursor: from }: Paging,
  searchMs = Infinity,
): Promise<RequestPage> {
  const stopAt = performance.now() + searchMs;
  const requester = filter.requester === undefined ? {} : await requesterFilter(call, filter.requester);
  const requests: RequestEntry[] = [];
  let cursor = from;
  do {
    const args = {
      ...filter,
      ...requester,
      cursor,
      limit: Math.min(limit - requests.length, REQUEST_ADMIN_LIMITS.pageRequests),
    };
    const page = await callBuiltin(call, REQUEST_ADMIN_CLUSTER, "request-list", withoutUnset(args), DEADLINE);
    requests.push(...page.requests);
    ({ cursor } = page);
  } while (cursor !== undefined && requests.length < limit && performance.now() < stopAt);
  return { requests, cursor };
}

export const showRequest = (call: Call, id: string): Promise<RequestDetails> =>
  callBuiltin(call, REQUEST_ADMIN_CLUSTER, "request-show", { id }, DEADLINE);

export const readTaskWork = (call: Call, id: string): Promise<TaskWork> =>
  callBuiltin(call, REQUEST_ADMIN_CLUSTER, "request-of-task", { id }, DEADLINE);

export const readTotalsPage = (call: Call, args: TotalsArgs): Promise<TotalsPage> =>
  callBuiltin(call, REQUEST_ADMIN_CLUSTER, "request-totals", withoutUnset(args), DEADLINE);

export const readStatus = async (call: Call, id: string): Promise<RequestStatus> =>
  statusOfReport(await callBuiltin(call, REQUEST_ADMIN_CLUSTER, "request-status", { id }, DEADLINE));

export const cancelRequest = async (call: Call, id: string): Promise<RequestStatus> =>
  statusOfReport(await callBuiltin(call, REQUEST_ADMIN_CLUSTER, "request-cancel", { id }, DEADLINE));

export const retryRequest = (call: Call, args: RetryArgs): Promise<Retried> =>
  callBuiltin(call, REQUEST_ADMIN_CLUSTER, "request-retry", withoutUnset(args), DEADLINE);

const withoutUnset = (args: object): object =>
  Object.fromEntries(Object.entries(args).filter(([, value]) => value !== undefined));
