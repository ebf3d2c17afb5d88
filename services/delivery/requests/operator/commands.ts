/** The operator's commands for every sender's requests. The broker lets nobody else call them. */
import { type HandlerTable, handlersOf } from "../../../../shared/endpoints/server/serve.ts";
import { REQUEST_ADMIN_CLUSTER } from "../../../../shared/requests/contract/admin.ts";
import { RequestReport } from "../../../../shared/requests/contract/requests.ts";
import type { RequestRow } from "../../../../shared/requests/rows.ts";
import { handleRequest } from "../command.ts";
import type { RequestContext } from "../context.ts";
import { withOwnLookups } from "../lifecycles.ts";
import { endRequest, settle } from "../settle.ts";
import { findRequest, findTaskWork } from "./find.ts";
import { listRequests } from "./list.ts";
import { retryRequest } from "./retry.ts";
import { showRequest } from "./show.ts";

const CANCELLED_BY_OPERATOR = "the operator cancelled it";

export function operatorHandlers(context: RequestContext): HandlerTable {
  return handlersOf(REQUEST_ADMIN_CLUSTER, {
    "request-list": (args) => listRequests(withOwnLookups(context), args),
    "request-show": async ({ id }) => showRequest(context, await findRequest(context, id)),
    "request-status": async ({ id }) => reportForSender(context, await findRequest(context, id)),
    "request-of-task": ({ id }) => findTaskWork(context, id),
    "request-totals": (args) => context.totals.read(args),
    "request-cancel": async ({ id }) => {
      // An answer that has already arrived stands.
      const settled = await settle(context, await findRequest(context, id));
      await endRequest(context, settled, { state: "cancelled", at: Date.now(), reason: CANCELLED_BY_OPERATOR });
      return reportForSender(context, settled);
    },
    "request-retry": async ({ id, timeoutMs }) => retryRequest(context, await findRequest(context, id), timeoutMs),
  });
}

/** This also sends the next request of the thread, if one is due. */
async function reportForSender(context: RequestContext, { id, sender }: RequestRow): Promise<RequestReport> {
  const { uid, ...principal } = sender;
  return RequestReport.parse(await handleRequest(context, { op: "status", id }, { principal, uid }));
}
