/** Recognises denials of the requests that a session makes by itself and can do without. */
import { PermissionViolationError } from "@nats-io/transport-node";
import { DeliveryCommand, ReadCommand } from "../../grants/commands.ts";
import type { CotalError } from "../../protocol/base/errors.ts";
import { isHandledSubject } from "../../protocol/base/subjects.ts";
import { EndpointName, parseRequestSubject } from "../../protocol/endpoint/grammar.ts";

const COMMANDS: readonly string[] = [ReadCommand.Recipients, DeliveryCommand.DurablePage];

/** Such a denial is normal for an older credential, and not worth an event. */
export function isOptionalDenial({ cause }: CotalError): boolean {
  if (!(cause instanceof PermissionViolationError)) return false;
  if (isHandledSubject(cause.subject)) return true;
  const request = parseRequestSubject(cause.subject);
  return request?.endpoint === EndpointName.Delivery && COMMANDS.includes(request.command);
}
