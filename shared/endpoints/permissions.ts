/** NATS permissions for calling and serving the commands of an endpoint. */
import { Route, endpointSubjects, type AuthzMode } from "./contract/wire/grammar.ts";
import { type Row, pub, queueSub, sub, Account, type HolderScope, inbox } from "../core/contract/permission-row.ts";

/** A serving daemon's instance id and process epoch (§13.1). */
export type ServeScope = HolderScope & { readonly instanceId: string; readonly epoch: number };

/** The subscriptions that a holder needs to call any command. */
export const callerRows = (scope: HolderScope): Row[] => [
  inbox(Account.Front, scope),
  sub(Account.Front, endpointSubjects(scope.space).replyGrant(scope.holder), "§13.2 reply rail"),
];

const SERVE_REASONS: Readonly<Record<Route, string>> = {
  [Route.One]: "§13.9 serve, class rail",
  [Route.All]: "§13.9 serve, scatter",
  [Route.Inst]: "§13.9 serve, own instance",
};

/** Allows receiving each command, whether sent to any, all or this instance, and replying. */
export function serveRows(scope: ServeScope, endpoint: string, commands: readonly string[]): Row[] {
  const ep = endpointSubjects(scope.space);
  return [
    ...commands
      .flatMap((command) => ep.serve(endpoint, scope.instanceId, command))
      .map(({ route, subject, queue }) =>
        queue === undefined
          ? sub(Account.Front, subject, SERVE_REASONS[route])
          : queueSub(Account.Front, subject, queue, SERVE_REASONS[route]),
      ),
    ...ep
      .serveReplies(endpoint, scope.instanceId, scope.epoch)
      .map((subject) => pub(Account.Front, subject, "§13.9 serve, derived replies")),
  ];
}

/** A command that one of the agent's capabilities allows, as its endpoint currently registers it. */
export type GrantedCommand = {
  readonly endpoint: string;
  readonly command: string;
  /** Absent if the command takes no target. */
  readonly modes?: readonly AuthzMode[];
  /** Whether the holder may call all instances at once. */
  readonly scatter: boolean;
  /** Whether the holder may use the mode `any`, if the command has it. */
  readonly anyTarget?: boolean;
  /** Whether the command is submitted instead of called. */
  readonly journal?: boolean;
};
