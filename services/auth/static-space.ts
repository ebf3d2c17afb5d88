/**
 * Limits the auth service in a static space to the identities of managed agents and runs.
 *
 * Invariants
 * 1. Nobody signs in as a person, whatever issuers the process has for its other spaces.
 * 2. A minted actor is never changed here. The broker accepts its credential without asking this service, so a
 *    revocation would report success and have no effect.
 */
import { ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";
import type { Handler, HandlerTable } from "../../shared/endpoints/server/serve.ts";
import type { EdgeSettings } from "./open-edge.ts";

/** Every other command is refused, so a new one must be added here to work in a static space. */
const SERVED: ReadonlySet<string> = new Set([
  "agent-enrol",
  "agent-resume",
  "agent-takeover",
  "agent-regrant",
  "agent-retire",
  "enrol",
  "run-admit",
  "run-login",
  "run-retire",
  "run-identity-prune",
  "session-signer",
  "session-open",
  "session-close",
  "session-close-forwarded",
  "actor-list",
  "operation-list",
]);

export function withoutSignIn(settings: EdgeSettings): EdgeSettings {
  return { ...settings, idp: undefined, devIssuer: false, isStatic: true };
}

export function refuseSignInCommands(handlers: HandlerTable): HandlerTable {
  const guarded =
    (command: string, handler: Handler): Handler =>
    (args, call) => {
      if (SERVED.has(command)) return handler(args, call);
      throw notExecuted(
        ErrorCode.FailedPrecondition,
        `${command} needs a space with sign-in, and this space uses credentials files`,
        "create a credential with cotal mint, or revoke one with cotal deprovision",
      );
    };
  return Object.fromEntries(Object.entries(handlers).map(([command, handler]) => [command, guarded(command, handler)]));
}
