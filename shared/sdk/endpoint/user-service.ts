/** The parts of hosting that differ for a user-owned service: its approval, its registration and its callers (§13.1). */
import { pollInterval } from "../../core/async/timings.ts";
import { pause } from "../../core/async/wait.ts";
import { retryTransient } from "../../endpoints/client/transient.ts";
import type { SessionEvent } from "../../messaging/client/events.ts";
import type { Session } from "../session/types.ts";
import { callService } from "../../user-services/client.ts";
import { RegisterAnswer } from "../../spaces/contract/provisioner-shapes.ts";
import { type CotalError, ErrorCode, badRequest, notExecuted } from "../../core/contract/errors.ts";
import type { Contract } from "../../endpoints/contract/schema/contract.ts";
import { ServiceStatus, ServiceView, isApproved } from "../../user-services/contract/commands.ts";
import { isRunActor } from "../../identity/rows/runs.ts";
import type { Guard } from "../../endpoints/server/handlers.ts";
import { type ViewOf, trustedView } from "./trusted-view.ts";

/** The `service` option of `hostEndpoint`. */
export type ServiceOptions = {
  /** The instance's name (default: `default`). A process replaces any running one that has the same name. */
  readonly name?: string;
  /**
   * Up to 64 letters, digits, `_` and `-`. If a proposal with this id was denied, has expired or was revoked, a restart
   * gets that answer again, and the owner is not asked. Change the id to ask again, and whenever the contract changes.
   */
  readonly requestId?: string;
  /**
   * Runs the service unattended: once it is approved, it needs no sign-in, and keeps its own credential in this file. Use
   * each file for one process. The service then has no actor, so `host.session` throws. The operator must allow this.
   * @see docs/services/services.md#run-while-you-are-signed-out
   */
  readonly stateFile?: string;
  /** Called if the service has to wait for its owner. `approval` is the id for `cotal approve`. */
  readonly onProposal?: (proposal: ServiceStatus) => void;
};

type Hosted = {
  readonly endpoint: string;
  readonly service?: ServiceOptions;
  readonly instanceId?: string;
  readonly guard?: Guard;
  readonly onTrouble?: (error: CotalError) => void;
};

export type ApprovedService = {
  readonly register: (request: object, deadlineMs: number) => Promise<RegisterAnswer>;
  /** `view` looks up which commands a caller may use, and `guard` rejects a call to any other. */
  readonly checks: { readonly view: ViewOf; readonly guard: Guard };
};

const POLL_MS = pollInterval(1000);
const LOOKUP_MS = 10_000;

const LOGIN_REFUSALS: readonly ErrorCode[] = [ErrorCode.Unauthenticated, ErrorCode.PermissionDenied];

/**
 * Returns a listener for the session's events, which reports that the service's actor can no longer sign in. The session
 * may keep trying for as long as its token lasts. Without `onTrouble`, the report goes to standard error.
 */
export function reportLostLogin({ endpoint, onTrouble }: Hosted): (event: SessionEvent) => void {
  let reported: string | undefined;
  return (event) => {
    if (event.type === "up") reported = undefined;
    if (event.type !== "retrying" && event.type !== "unrenewed" && event.type !== "closed") return;
    const { error } = event;
    if (error === undefined || !LOGIN_REFUSALS.includes(error.code) || error.message === reported) return;
    reported = error.message;
    const next = "sign in again, or ask the operator whether its actor or owner was revoked";
    const trouble = notExecuted(error.code, `the service ${endpoint} cannot sign in: ${error.message}`, next);
    if (onTrouble === undefined) process.stderr.write(`cotal: ${trouble.message}; ${next}\n`);
    else onTrouble(trouble);
  };
}

/** Proposes the service unless it is approved already, and waits for the answer. Safe to repeat. */
export async function awaitApproval(
  session: Session,
  hosted: Hosted,
  contract: Contract,
  signal: AbortSignal | undefined,
): Promise<ApprovedService> {
  const { endpoint, service: { name = "default", requestId, onProposal } = {} } = hosted;
  if (hosted.instanceId !== undefined) throw badRequest("a service cannot choose its instanceId", "set service.name");
  const ask = async (args: object) => ServiceStatus.parse((await callService(session.call, args)).services?.[0]);
  const artifacts = contract.artifacts.map(({ text }) => text);
  const { clusterDigests } = contract;
  let status = await ask({ op: "propose", endpoint, name, clusterDigests, artifacts, requestId });
  const { instanceId } = status;
  if (status.state === "proposed") onProposal?.(status);
  const closing = new AbortController();
  void session.closed.then(() => closing.abort());
  while (status.state === "proposed") {
    await pause(POLL_MS, signal);
    status = await retryTransient(async () => {
      if (signal?.aborted) throw notExecuted(ErrorCode.Cancelled, `stopped waiting for the approval of ${endpoint}`);
      return ask({ op: "status", instanceId });
    }, closing.signal);
  }
  if (!isApproved(status)) {
    const message = `the proposal for ${endpoint} is ${status.state}${status.note ? `: ${status.note}` : ""}`;
    const how = requestId === undefined ? "start the service" : "change service.requestId";
    throw notExecuted(ErrorCode.PermissionDenied, message, `${how} to propose it again`);
  }
  return {
    register: async (request, deadlineMs) =>
      RegisterAnswer.parse(
        (await callService(session.call, { op: "register", instanceId, request }, deadlineMs)).registration,
      ),
    checks: callerChecks(session, hosted, contract, instanceId),
  };
}

/** A caller keeps its broker permissions until it reconnects, so each call is checked against the current policy. */
export function callerChecks(
  { call }: Pick<Session, "call">,
  hosted: Hosted,
  contract: Contract,
  instanceId: string,
): ApprovedService["checks"] {
  const { endpoint, onTrouble: onFault = () => undefined } = hosted;
  const view = trustedView({
    call,
    endpoint,
    contract,
    onFault,
    read: async (caller) =>
      ServiceView.parse((await callService(call, { op: "view", instanceId, caller }, LOOKUP_MS)).view),
  });
  const guard: Guard = async (command, args, context) => {
    const current = await view(context.caller);
    if (current === undefined) {
      throw notExecuted(ErrorCode.Unavailable, `${endpoint} cannot check your permissions`, "try again shortly");
    }
    if (!current.admits(command, undefined)) {
      const who = isRunActor(context.caller.principal.actor)
        ? "ACTOR --pass-on, for the actor that started this run"
        : context.from;
      const next = `ask its owner to run cotal service allow ${endpoint} ${who}`;
      throw notExecuted(ErrorCode.PermissionDenied, `you may not call ${endpoint} ${command}`, next);
    }
    await hosted.guard?.(command, args, context);
  };
  return { view, guard };
}
