/** NATS permissions of an instance of a user-defined endpoint. */
import { DESCRIBE, EndpointName, endpointSubjects } from "../endpoints/contract/wire/grammar.ts";
import { endpointToken, isCoreEndpoint, isDeclarableCommand } from "../endpoints/contract/wire/names.ts";
import { publisherGrants } from "../endpoints/contract/wire/data-subjects.ts";
import { forAnyCommand } from "../endpoints/contract/wire/rail-grants.ts";
import { badRequest } from "../core/contract/errors.ts";
import { executorRows } from "../actions/permissions.ts";
import { Account, type Row, pub, inbox } from "../core/contract/permission-row.ts";
import { type ServeScope, callerRows, serveRows } from "../endpoints/permissions.ts";
import { instanceHeartbeatSubject } from "../core/contract/heartbeat.ts";

const { Front: front } = Account;

/** An instance of a user-defined endpoint and its registered commands. */
export type ServiceScope = ServeScope & {
  readonly endpoint: string;
  readonly commands: readonly string[];
  /** Set if it has logged in with an access token, and so has no hosting actor's connection. */
  readonly isUnattended?: boolean;
};

/**
 * Grants for an instance of a user-defined endpoint. It can serve requests but cannot make calls or read data; its
 * process uses a separate actor connection for that.
 */
export function serviceRows(scope: ServiceScope): Row[] {
  const { space, endpoint, instanceId, epoch, commands } = scope;
  if (isCoreEndpoint(endpoint) || !commands.every(isDeclarableCommand)) {
    throw badRequest("a service cannot serve a built-in endpoint or a reserved command");
  }
  const { timer, record } = publisherGrants(space, { endpoint, instanceId, epoch });
  return [
    inbox(front, scope),
    ...compactServeRows(scope, [...new Set([...commands, DESCRIBE])]),
    ...executorRows(scope),
    pub(front, timer, "schedule own timers"),
    pub(front, record, "publish own records"),
    pub(front, instanceHeartbeatSubject(space, endpointToken(endpoint), instanceId), "show that it is running"),
  ];
}

/** What an unattended service needs in order to call the space's daemons, other than the commands themselves. */
export function unattendedRows(scope: ServiceScope): Row[] {
  const describe = (endpoint: EndpointName): Row =>
    pub(
      front,
      endpointSubjects(scope.space).oneGrant(endpoint, DESCRIBE, scope.holder),
      "§13.9 find commands' digests",
    );
  return [...callerRows(scope), describe(EndpointName.Provisioner), describe(EndpointName.Delivery)];
}

/** Leaves room in a JWT for its encoding and other permissions. Enough for about 80 commands. */
const MAX_SERVE_BYTES = 36 * 1024;

/** Lists each command if they all fit in a JWT. Otherwise allows receiving any command of this one endpoint. */
function compactServeRows(scope: ServiceScope, commands: readonly string[]): Row[] {
  const rows = serveRows(scope, scope.endpoint, commands);
  const bytes = rows.reduce((sum, row) => sum + row.subject.length + ("queue" in row ? scope.endpoint.length : 0), 0);
  if (bytes <= MAX_SERVE_BYTES) return rows;
  return serveRows(scope, scope.endpoint, [DESCRIBE]).map((row) =>
    row.op === "sub" ? { ...row, subject: forAnyCommand(row.subject) } : row,
  );
}
