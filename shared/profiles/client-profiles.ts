/**
 * NATS permissions for untrusted clients (§9). Each `…Rows` function lists permissions for the credential holder that
 * its `scope` argument describes. `matrix.ts` adds the built-in commands that the profile may call.
 *
 * Invariants
 * 1. The only `$JS.API` subjects granted are pulls from the holder's own consumers. The delivery service answers the
 *    other requests that a standard client makes, and checks the holder's rights itself.
 * 2. Every permission applies to the front account. Clients cannot reach the store account.
 * 3. Every publish grant fixes the sender tokens to the holder's, so senders cannot be forged (§3).
 * 4. A capability that names an endpoint grants only commands of user-defined endpoints. Targeted commands are limited
 *    to the modes `self`, `owner`, `child` and `ledger`, and to actors of the holder's owner. Only the capability
 *    `any-target` adds the mode `any`, for every owner's actors (§13.2).
 */
import { AuthzMode, DESCRIBE, Route, type TargetBlock, endpointSubjects } from "../endpoints/contract/wire/grammar.ts";
import { ProbedService, spaceSubjects } from "../core/contract/subjects.ts";
import { jsAck, jsApi, kvAll, kvKey } from "../core/contract/broker-subjects.ts";
import { dlvDurable, dmDurable, roleDurable, spaceNames } from "../core/contract/names.ts";
import { dotForm } from "../core/contract/principals.ts";
import { submitterRows } from "../actions/permissions.ts";
import { Account, type HolderScope, type Row, extra, pub, recent, sub } from "../core/contract/permission-row.ts";
import { isCoreEndpoint, isDeclarableCommand } from "../endpoints/contract/wire/names.ts";
import { badRequest } from "../core/contract/errors.ts";
import { workerRows } from "../pools/permissions.ts";
import { type GrantedCommand, callerRows } from "../endpoints/permissions.ts";
import { standardClientRows } from "../messaging/permissions/jetstream-api.ts";
import { callRows } from "./command-rows.ts";
import { CALLER_CAPABILITIES } from "../endpoints/contract/builtin.ts";
import { eventFilter } from "../endpoints/contract/events.ts";
import { endpointCapabilities } from "../endpoints/contract/wire/capabilities.ts";
import { anyInstanceGrant } from "../endpoints/contract/wire/rail-grants.ts";
import { brokerCheckRows } from "../spaces/permissions.ts";

/** The `AgentScope` fields of an agent that may neither call nor serve user-defined endpoints. */
export const NO_COMMANDS: Pick<AgentScope, "commands" | "serves"> = { commands: [], serves: false };

/** An agent's read ACL, post ACL, optional role and resolved capabilities (§9). */
export type AgentScope = HolderScope & {
  readonly allowSubscribe: readonly string[];
  readonly allowPublish: readonly string[];
  readonly role?: string;
  readonly commands: readonly GrantedCommand[];
  /** Whether the agent may register and serve endpoints assigned to its owner. */
  readonly serves: boolean;
  /** The grant's capabilities, some of which add built-in commands. */
  readonly capabilities?: readonly string[];
};

const front = Account.Front;

function describeRow(scope: HolderScope): Row {
  return pub(front, endpointSubjects(scope.space).oneGrant("*", DESCRIBE, scope.holder), "§13.9 describe any endpoint");
}

/** Allows binding to one durable consumer: pull and ack, but never create, info or delete. */
function bindRows(stream: string, durable: string, why: string): Row[] {
  return [pub(front, jsApi.next(stream, durable), why), pub(front, jsAck.of(stream, durable), why)];
}

/** Allows sending liveness probes, but not answering them (§6.1). */
function livenessRows({ space, holder: { principal: me } }: HolderScope): Row[] {
  const subjects = spaceSubjects(space);
  return [ProbedService.Manager, ProbedService.Delivery].flatMap((service) => [
    sub(front, subjects.liveReplies(service, me), "§6.1 liveness replies"),
    pub(front, subjects.live(service, me), "§6.1 liveness requests"),
  ]);
}

export function agentRows(scope: AgentScope): Row[] {
  const subjects = spaceSubjects(scope.space);
  const names = spaceNames(scope.space);
  const { principal: me, uid } = scope.holder;
  return [
    ...callerRows(scope),
    ...standardClientRows(scope),
    ...scope.allowSubscribe.map((channel) => sub(front, subjects.chatRead(channel), "§9 read ACL")),
    sub(front, kvAll(names.bucket.presence), "§6 live presence updates"),
    ...scope.allowPublish.map((channel) => pub(front, subjects.chatGrant(me, channel), "§9 post ACL")),
    pub(front, subjects.instGrant(me), "§3 send direct messages as itself"),
    pub(front, subjects.svcGrant(me), "§3 send anycast requests as itself"),
    recent(pub(front, subjects.requestUpdatesFrom(me), "send updates about requests as itself")),
    recent(sub(front, subjects.requestUpdatesTo(me), "receive updates about its requests")),
    ...livenessRows(scope),
    pub(front, kvKey(names.bucket.presence, dotForm(me)), "§6 own presence key"),
    describeRow(scope),
    ...bindRows(names.dm, dmDurable(me, uid), "§8 own inbox, bind only"),
    pub(front, subjects.handled(me, uid), "§8 report posts handled live"),
    ...bindRows(names.dlv, dlvDurable(me, uid), "§8 own channel copies, bind only"),
    ...(scope.role === undefined ? [] : roleRows(scope, scope.role)),
    ...scope.commands.flatMap((granted) => capabilityRows(scope, granted)),
    ...CALLER_CAPABILITIES.filter((name) =>
      name === "serve" ? scope.serves : scope.capabilities?.includes(name),
    ).flatMap((name) => callRows(scope, `cap:${name}`)),
    ...instanceRows(scope),
    ...endpointCapabilities(scope.capabilities ?? []).map(({ endpoint, capability }) =>
      extra(sub(front, eventFilter(scope.space, endpoint, capability), "§13.5 events, by capability")),
    ),
    ...workerRows(scope, scope.capabilities ?? []),
  ];
}

/** Builds the target part of a subject, for the modes that an endpoint's capability grants (invariant 4). */
const TARGETS: Partial<Record<AuthzMode, (owner: string) => TargetBlock>> = {
  [AuthzMode.Self]: () => ({ mode: AuthzMode.Self }),
  [AuthzMode.Owner]: (owner) => ({ mode: AuthzMode.Owner, owner }),
  [AuthzMode.Child]: (owner) => ({ mode: AuthzMode.Child, owner }),
  [AuthzMode.Ledger]: (owner) => ({ mode: AuthzMode.Ledger, owner }),
};

function targetOf({ anyTarget }: GrantedCommand, mode: AuthzMode, owner: string): TargetBlock | undefined {
  if (mode === AuthzMode.Any && anyTarget === true) return { mode, owner: "*" };
  return TARGETS[mode]?.(owner);
}

/** One target per grantable mode. `[undefined]` stands for a command that takes no target. */
const targetsOf = (granted: GrantedCommand, owner: string): (TargetBlock | undefined)[] =>
  granted.modes?.flatMap((mode) => targetOf(granted, mode, owner) ?? []) ?? [undefined];

/** Whoever may call a command may also choose its instance, and ask that instance to describe itself. */
function instanceRows({ space, holder, commands }: AgentScope): Row[] {
  const subjects = commands
    .filter(({ journal }) => journal !== true)
    .flatMap((granted) =>
      targetsOf(granted, holder.principal.owner).flatMap((target) => [
        anyInstanceGrant(space, holder, granted.endpoint, granted.command, target),
        anyInstanceGrant(space, holder, granted.endpoint, DESCRIBE),
      ]),
    );
  return [...new Set(subjects)].map((subject) => extra(pub(front, subject, "§13.5 by capability, one instance")));
}

function capabilityRows({ space, holder }: HolderScope, granted: GrantedCommand): Row[] {
  const { endpoint, command, modes, scatter } = granted;
  if (isCoreEndpoint(endpoint) || !isDeclarableCommand(command)) {
    throw badRequest("a capability cannot grant a reserved command or a command of a built-in endpoint");
  }
  const ep = endpointSubjects(space);
  if (granted.journal === true) {
    return targetsOf(granted, holder.principal.owner).flatMap((target) =>
      submitterRows({ space, holder }, endpoint, [command], target),
    );
  }
  if (modes === undefined) {
    const routes = [Route.One, ...(scatter ? [Route.All] : [])] as const;
    return routes.map((route) => pub(front, ep.grant({ route, endpoint, command }, holder), ROUTE_REASONS[route]));
  }
  return Object.values(AuthzMode).flatMap((mode) => {
    const target = modes.includes(mode) ? targetOf(granted, mode, holder.principal.owner) : undefined;
    if (target === undefined) return [];
    return [pub(front, ep.grant({ route: Route.One, endpoint, command, target }, holder), "§13.9 by capability")];
  });
}

const ROUTE_REASONS = {
  [Route.One]: "§13.9 by capability",
  [Route.All]: "§13.9 by capability with @all, scatter",
} as const;

function roleRows(scope: AgentScope, role: string): Row[] {
  const subjects = spaceSubjects(scope.space);
  const me = scope.holder.principal;
  return [
    pub(front, subjects.take(role, me), "§8.1 take"),
    sub(front, subjects.takeReplies(role, me), "§8.1 take replies"),
    ...bindRows(spaceNames(scope.space).task, roleDurable(role), "§8 role queue, bind only"),
  ];
}

export function observerRows(scope: HolderScope): Row[] {
  return [
    ...callerRows(scope),
    ...standardClientRows(scope),
    sub(front, spaceSubjects(scope.space).chatAll, "§9 observer, all chat"),
    sub(front, kvAll(spaceNames(scope.space).bucket.presence), "§9 observer, presence"),
  ];
}

export function adminRows(scope: HolderScope): Row[] {
  const subjects = spaceSubjects(scope.space);
  return [
    ...observerRows(scope),
    sub(front, subjects.instAll, "§9 admin, live direct messages"),
    sub(front, subjects.svcAll, "§9 admin, live anycast"),
  ];
}

export function operatorRows(scope: HolderScope): Row[] {
  return [...callerRows(scope), describeRow(scope), ...livenessRows(scope), ...brokerCheckRows(scope.space)];
}
