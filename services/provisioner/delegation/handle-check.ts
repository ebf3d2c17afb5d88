/** `handle-check`: tells an endpoint's owner whether the handle in a request allows that request. */
import { brokerLedgerStore } from "../../../shared/identity/server/broker-store.ts";
import { checkPresented } from "../../../shared/delegation/server/handle-access.ts";
import { HANDLE_CHECK_CLUSTER } from "../../../shared/delegation/contract/commands.ts";
import { type HandlerTable, handlersOf } from "../../../shared/endpoints/server/handlers.ts";
import { endpointOwner } from "../../../shared/endpoints/server/records.ts";
import type { SpaceContext } from "../context.ts";
import { notOwner } from "../endpoints/caller-view.ts";

export function handleCheckHandlers(context: SpaceContext): HandlerTable {
  const { store, writer, space, now } = context;
  const verifier = { space, now, ledger: brokerLedgerStore(store, writer, space) };
  return handlersOf(HANDLE_CHECK_CLUSTER, {
    "handle-check": async (request, { caller }) => {
      if ((await endpointOwner(context, request.endpoint)) !== caller.principal.owner) throw notOwner(request.endpoint);
      await checkPresented(verifier, request);
      return {};
    },
  });
}
