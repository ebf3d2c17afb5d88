/** `daemon-enter`: records another daemon's credentials as it starts or renews them. Used only in static spaces. */
import { recordDaemonRows } from "../../../shared/identity/server/credentials/daemon-credentials.ts";
import { CotalError, ErrorCode, Outcome } from "../../../shared/core/contract/errors.ts";
import { dotForm, type Caller } from "../../../shared/core/contract/principals.ts";
import type { DaemonEnterArgs } from "../../../shared/identity/contract/shapes.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import { type SpaceContext, staticAuthority } from "../context.ts";

const ALLOWED_DAEMONS = [EndpointName.Delivery] as const;

export async function daemonEnter(
  context: SpaceContext,
  caller: Caller,
  args: DaemonEnterArgs,
): Promise<{ readonly epoch?: number }> {
  const { ledger } = staticAuthority(context);
  const callerId = dotForm(caller.principal);
  if (!ALLOWED_DAEMONS.some((name) => dotForm(context.daemon(name)) === callerId)) {
    throw new CotalError(ErrorCode.PermissionDenied, `${callerId} is not a daemon of this space`, {
      outcome: Outcome.NotExecuted,
      next: "only the space's own daemons can use this command",
    });
  }
  return recordDaemonRows(ledger, caller, args, context.now());
}
