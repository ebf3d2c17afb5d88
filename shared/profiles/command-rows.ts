/** Derives the permissions to call and to serve built-in commands from their contracts (§13.9). */
import { submitterRows } from "../actions/permissions.ts";
import { Account, type HolderScope, type Row, pub, recent } from "../core/contract/permission-row.ts";
import type { CallerName, SecondServer } from "../endpoints/contract/builtin.ts";
import { DESCRIBE, type EndpointName, endpointSubjects } from "../endpoints/contract/wire/grammar.ts";
import { anyInstanceGrant } from "../endpoints/contract/wire/rail-grants.ts";
import { type ServeScope, serveRows } from "../endpoints/permissions.ts";
import { BUILTIN_CLUSTERS } from "./builtin-contracts.ts";

const COMMANDS = BUILTIN_CLUSTERS.flatMap(({ endpoint, servedBy, commands }) =>
  commands.map((command) => ({ endpoint, servedBy, ...command })),
);

export const commandsFor = (caller: CallerName): typeof COMMANDS =>
  COMMANDS.filter(({ callers }) => callers.includes(caller));

/** Allows calling or submitting every command that lists `caller`. */
export function callRows(scope: HolderScope, caller: CallerName): Row[] {
  const { space, holder } = scope;
  const ep = endpointSubjects(space);
  const commands = commandsFor(caller);
  const actions = commands.filter((command) => command.class === "journal");
  const why = `§13.9 call, ${caller.startsWith("cap:") ? `with the capability ${caller.slice(4)}` : "by contract"}`;
  return [
    ...commands
      .filter((command) => command.class === "ephemeral")
      .map(({ endpoint, name, byInstance, isRecent }) => {
        const subject = byInstance
          ? anyInstanceGrant(space, holder, endpoint, name)
          : ep.oneGrant(endpoint, name, holder);
        const row = pub(Account.Front, subject, why);
        return isRecent ? recent(row) : row;
      }),
    ...[...new Set(actions.map(({ endpoint }) => endpoint))].flatMap((endpoint) =>
      submitterRows(
        scope,
        endpoint,
        actions.filter((action) => action.endpoint === endpoint).map(({ name }) => name),
      ),
    ),
  ];
}

/** The commands that a daemon's main connection receives, or else those of its connection `server`. */
export function servedCommands(endpoint: EndpointName, server?: SecondServer): string[] {
  const names = COMMANDS.filter(
    (command) => command.endpoint === endpoint && command.servedBy === server && command.class === "ephemeral",
  ).map(({ name }) => name);
  return server === undefined ? [...names, DESCRIBE] : names;
}

export const servesRows =
  (endpoint: EndpointName, server?: SecondServer) =>
  (scope: ServeScope): Row[] =>
    serveRows(scope, endpoint, servedCommands(endpoint, server));
