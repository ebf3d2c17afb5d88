/**
 * Authorises views, the special-purpose permission profiles that a bearer can request (§10). The exchange chooses the
 * view's claim before signing, and the claim is checked again on every connect.
 *
 * Invariants
 * 1. Scopes come from the current actor row, never from the bearer.
 * 2. A managed agent (one that a manager launched) can only have `manager-caller`, the view for calling a manager.
 *    With a key instead of a bearer, it can also join a session that a custom endpoint has opened for it.
 * 3. Nothing is written here.
 */
import { ErrorCode } from "../../../shared/core/contract/errors.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import { isCoreEndpoint } from "../../../shared/endpoints/contract/wire/names.ts";
import { AuthenticationKind, VIEWS, View, type ViewClaim } from "../../../shared/endpoints/contract/wire/views.ts";
import type { ActorRow } from "../../../shared/identity/rows/actors.ts";
import type { BearerAct, AuthRejection, ViewRequest, ViewDecision } from "./authority-type.ts";
import { SelectionRefusal, checkManager, selectManager } from "./managers.ts";
import type { AuthorityDeps } from "./dependencies.ts";
import { checkSessionGrant } from "./session-grants.ts";

export type ViewDeps = Pick<AuthorityDeps, "ledger" | "isReservedOwner" | "localManager" | "now">;

const reject = (code: ErrorCode, reason: string): AuthRejection => ({ ok: false, code, reason });

function checkEntitlement(row: ActorRow, view: View): AuthRejection | undefined {
  const { proof, scope } = VIEWS[view];
  const who = dotForm(row);
  if (row.kind === "managed" && !proof.includes(AuthenticationKind.Agent)) {
    return reject(ErrorCode.PermissionDenied, `${who} is a managed agent, and ${view} is for people`);
  }
  if (scope === undefined || row.capabilities.includes(scope)) return undefined;
  return reject(ErrorCode.PermissionDenied, `${view} needs the scope ${scope}, which ${who} is not granted`);
}

/** On connect, checks the bearer's view claim against the current ledger. */
export async function viewRefusal(deps: ViewDeps, act: BearerAct, row: ActorRow): Promise<AuthRejection | undefined> {
  if (act.view === undefined) return undefined;
  const joinsCustomEndpoint = act.view === View.SessionCaller && !isCoreEndpoint(act.session.endpoint);
  const rejection = joinsCustomEndpoint ? undefined : checkEntitlement(row, act.view);
  if (rejection !== undefined) return rejection;
  if (act.view === View.ManagerCaller) {
    const selection = await checkManager(deps, act.owner, act.managerInstanceId);
    return selection.ok ? undefined : selectionRejection(selection.refusal);
  }
  if (act.view === View.SessionCaller) {
    const sessionCheck = await checkSessionGrant(deps, act, act.session, { exp: act.session.exp });
    return sessionCheck.ok ? undefined : reject(sessionCheck.code, sessionCheck.reason);
  }
  return undefined;
}

/** At the token exchange, authorises the view and builds the JWT claim that names it in the new bearer. */
export async function chooseView(deps: ViewDeps, row: ActorRow, request: ViewRequest): Promise<ViewDecision> {
  const rejection = checkEntitlement(row, request.view);
  if (rejection !== undefined) return rejection;
  if (request.view === View.ManagerCaller) {
    const person = row.kind === "interactive";
    const selection = await selectManager(deps, row.owner, { pinned: request.managerInstanceId, person });
    if (!selection.ok) return { ...selectionRejection(selection.refusal), selection: selection.refusal };
    return accept({ view: request.view, managerInstanceId: selection.manager.instanceId });
  }
  if (request.view === View.SessionCaller) {
    const { endpoint, sessionId, epoch, sig } = request.sessionGrant;
    const sessionCheck = await checkSessionGrant(deps, row, { endpoint, sessionId, epoch }, { grantSig: sig });
    if (!sessionCheck.ok) return reject(sessionCheck.code, sessionCheck.reason);
    return accept({ view: request.view, session: { endpoint, sessionId, epoch, exp: sessionCheck.exp } });
  }
  if (request.view === View.DmReader) {
    const { view, lifecycleUid } = request;
    if (lifecycleUid === row.lifecycleUid) return accept({ view });
    return reject(ErrorCode.PermissionDenied, `the token was issued for another lifecycle of ${dotForm(row)}`);
  }
  return accept(request);
}

const accept = (claim: ViewClaim): ViewDecision => ({ ok: true, claim });

const SELECTION_MESSAGES: Readonly<Record<SelectionRefusal, string>> = {
  [SelectionRefusal.None]: "no manager is available to you",
  [SelectionRefusal.Ambiguous]: "several managers are registered; choose one with managerInstanceId",
  [SelectionRefusal.NotLive]: "that manager instance is not registered, not ready, or not one that you may call",
  [SelectionRefusal.OwnUnavailable]:
    "your own manager is registered but not ready, and no other manager can replace it",
};

function selectionRejection(refusal: SelectionRefusal): AuthRejection {
  return reject(ErrorCode.FailedPrecondition, SELECTION_MESSAGES[refusal]);
}
