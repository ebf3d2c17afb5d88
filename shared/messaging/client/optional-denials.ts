/** Lets a session work with a stored credentials file, which has only the rights that it was minted with. */
import { PermissionViolationError } from "@nats-io/transport-node";
import type { CotalError } from "../../core/contract/errors.ts";
import { isHandledSubject } from "../../core/contract/subjects.ts";
import type { DeliveryCommand, ReadCommand } from "../../endpoints/client/builtin-digests.ts";
import { EndpointName, parseRequestSubject } from "../../endpoints/contract/wire/grammar.ts";

const OPTIONAL_COMMANDS: readonly string[] = ["recipients", "durable-page"] satisfies (ReadCommand | DeliveryCommand)[];

/** The session can do without these requests, so their denial is not reported. */
export function isOptionalDenial({ cause }: CotalError): boolean {
  if (!(cause instanceof PermissionViolationError)) return false;
  // A handled report, which tells the delivery service which posts were received live.
  if (isHandledSubject(cause.subject)) return true;
  const request = parseRequestSubject(cause.subject);
  return request?.endpoint === EndpointName.Delivery && OPTIONAL_COMMANDS.includes(request.command);
}
