/** Recognises denials of the requests that a session makes by itself and can do without. */
import { PermissionViolationError } from "@nats-io/transport-node";
import { DeliveryCommand, ReadCommand } from "../../core/contract/command-names.ts";
import type { CotalError } from "../../core/contract/errors.ts";
import { isHandledSubject } from "../../core/contract/subjects.ts";
import { EndpointName, parseRequestSubject } from "../../endpoints/contract/wire/grammar.ts";

const COMMANDS: readonly string[] = [ReadCommand.Recipients, DeliveryCommand.DurablePage];

/** These denials are normal for a credential from an older version, so the session emits no event for them. */
export function isOptionalDenial({ cause }: CotalError): boolean {
  if (!(cause instanceof PermissionViolationError)) return false;
  // A handled report, which tells the delivery service which posts were received live.
  if (isHandledSubject(cause.subject)) return true;
  const request = parseRequestSubject(cause.subject);
  return request?.endpoint === EndpointName.Delivery && COMMANDS.includes(request.command);
}
