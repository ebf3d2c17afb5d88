/** Validates the names of user-defined endpoints (§13.2). */
import { ErrorCode, badRequest, notExecuted } from "../../../shared/core/contract/errors.ts";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import { isCoreEndpoint, isEndpointName } from "../../../shared/endpoints/contract/wire/grammar.ts";

/** Throws `bad-request` for an invalid name and `permission-denied` for a reserved, single-label name. */
export function assertCustomEndpointName(endpoint: string): void {
  if (!isEndpointName(endpoint)) {
    throw badRequest(
      `${JSON.stringify(keepStart(endpoint, 80))} is not a valid endpoint name`,
      "use DNS labels: com.acme.deploy",
    );
  }
  if (!isCoreEndpoint(endpoint)) return;
  throw notExecuted(
    ErrorCode.PermissionDenied,
    `${endpoint} is a single-label name, and those are reserved for Cotal`,
    "use a reverse-DNS name under your own domain, such as com.acme.deploy",
  );
}
