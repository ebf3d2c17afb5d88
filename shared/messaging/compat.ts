/** Lets a session work with a credential or a delivery service of an earlier release. */
import { PermissionViolationError } from "@nats-io/transport-node";
import { isCode } from "../core/broker/errors.ts";
import { isDeniedToOlderCredential } from "../core/compat.ts";
import { type CotalError, ErrorCode } from "../core/contract/errors.ts";
import { isHandledSubject } from "../core/contract/subjects.ts";
import type { DeliveryCommand, ReadCommand } from "../endpoints/client/builtin-digests.ts";
import { EndpointName, parseRequestSubject } from "../endpoints/contract/wire/grammar.ts";

const OPTIONAL_COMMANDS: readonly string[] = ["recipients", "durable-page"] satisfies (ReadCommand | DeliveryCommand)[];

/** The session can do without these requests, and a credential of 0.1.0 does not allow all of them. */
export function isOptionalDenial({ cause }: CotalError): boolean {
  if (!(cause instanceof PermissionViolationError)) return false;
  // A handled report, which tells the delivery service which posts were received live.
  if (isHandledSubject(cause.subject)) return true;
  const request = parseRequestSubject(cause.subject);
  return request?.endpoint === EndpointName.Delivery && OPTIONAL_COMMANDS.includes(request.command);
}

/** An older credential may not call `recipients`, and an older delivery service does not serve it. */
export const cannotListRecipients = (thrown: unknown): boolean =>
  isDeniedToOlderCredential(thrown) || isCode(thrown, ErrorCode.Unavailable);
