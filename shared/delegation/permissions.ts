/** NATS permissions for sessions and capability handles (§13.6). */
import { jsApi, kvKey } from "../core/contract/broker-subjects.ts";
import { bucketStream, spaceNames } from "../core/contract/names.ts";
import { AuthzMode, DESCRIBE, Route, endpointSubjects } from "../endpoints/contract/wire/grammar.ts";
import { recordFilter } from "../endpoints/rows/record-kinds.ts";
import type { LentCommand } from "./contract/handle-rights.ts";
import type { ExactPermit } from "./contract/exact.ts";
import type { Caller } from "../core/contract/principals.ts";
import { submitterRows } from "../actions/permissions.ts";
import { Account, type HolderScope, type Row, pub, sub, inbox } from "../core/contract/permission-row.ts";
import { sessionKey } from "../identity/rows/sources.ts";
import { callerRows } from "../endpoints/permissions.ts";

export type SessionServerScope = HolderScope & {
  readonly session: { readonly endpoint: string; readonly sessionId: string; readonly epoch: number };
};
export type HandleHolderScope = HolderScope & { readonly commands: readonly LentCommand[] };
type ExactCall = Pick<ExactPermit, "endpoint" | "command" | "target">;
export type ExactCallerScope = HolderScope & { readonly permit: ExactCall };

const { Front: front, Store: store } = Account;

/** For the auth service's ledger connection. */
export function delegationRecordRows({ space }: HolderScope): Row[] {
  return [
    recordFilter("signer", "spec"),
    recordFilter("handle", "spec"),
    recordFilter("handle", "status"),
    recordFilter("delegations"),
  ].map((filter) =>
    pub(store, kvKey(spaceNames(space).bucket.records, filter), "§13.6 handles and their signing keys"),
  );
}

/** Allows reading and writing the rows that record sessions. */
export function sessionWriterRows(scope: HolderScope): Row[] {
  const { sessions } = spaceNames(scope.space).bucket;
  return [
    inbox(store, scope),
    pub(store, jsApi.messageGet(bucketStream(sessions)), "§13.9 leader reads"),
    pub(store, kvKey(sessions, sessionKey("*")), "§13.6 session rows"),
  ];
}

export function sessionServerRows(scope: SessionServerScope): Row[] {
  const ep = endpointSubjects(scope.space);
  const { endpoint, sessionId, epoch } = scope.session;
  return [
    inbox(front, scope),
    sub(front, ep.session(endpoint, sessionId, epoch, "in"), "§13.6 receive session input"),
    pub(front, ep.session(endpoint, sessionId, epoch, "out"), "§13.6 send session output"),
  ];
}

export function handleHolderRows(scope: HandleHolderScope): Row[] {
  const ep = endpointSubjects(scope.space);
  return [
    ...callerRows(scope),
    ...scope.commands.flatMap(({ endpoint, instanceId, command, target, journal }) => {
      if (journal) return submitterRows(scope, endpoint, [command], target);
      const route = instanceId === undefined ? { route: Route.One } : { route: Route.Inst, instanceId };
      return pub(
        front,
        ep.grant({ ...route, endpoint, command, ...(target && { target }) }, scope.holder),
        "§13.6 by handle",
      );
    }),
  ];
}

/** The subject of the one call. Its last token, the nonce, is a wildcard. */
export const exactCallGrant = (space: string, holder: Caller, { endpoint, command, target }: ExactCall): string =>
  endpointSubjects(space).grant(
    { route: Route.One, endpoint, command, target: { mode: AuthzMode.Exact, ...target } },
    holder,
  );

export function exactCallerRows(scope: ExactCallerScope): Row[] {
  const { space, holder, permit } = scope;
  return [
    ...callerRows(scope),
    pub(front, endpointSubjects(space).oneGrant(permit.endpoint, DESCRIBE, holder), "§13.9 describe that endpoint"),
    pub(front, exactCallGrant(space, holder, permit), "§13.2 one command, on one lifecycle"),
  ];
}
