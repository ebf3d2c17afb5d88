/** Asks the auth service about the authorities of remote managers. */
import pLimit from "p-limit";
import { addBuiltinEndpoint } from "../../../shared/endpoints/client/builtin-digests.ts";
import type { Call } from "../../../shared/endpoints/client/caller.ts";
import { createKeyedQueue } from "../../../shared/core/async/keyed-queue.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import { AuthorityRow } from "../../../shared/identity/rows/authorities.ts";
import {
  AUTHORITY_CLUSTER,
  AUTHORITY_DEADLINE_MS,
  type CheckArgs,
} from "../../../shared/identity/contract/authorities.ts";

export type Authorities = {
  /** Throws unless the remote manager with this instance id and epoch may act now. */
  readonly check: (args: CheckArgs) => Promise<AuthorityRow>;
  readonly revoke: (instanceId: string) => Promise<unknown>;
};

/** The auth service's default limit per caller and command. Each remote manager gets one of these slots at most. */
const CONCURRENCY = 16;

export function authorityClient(call: Call): Authorities {
  addBuiltinEndpoint(EndpointName.Auth, AUTHORITY_CLUSTER);
  const [limit, enqueue] = [pLimit(CONCURRENCY), createKeyedQueue()];
  const check: Authorities["check"] = async (args) =>
    AuthorityRow.parse((await call(EndpointName.Auth, "manager-check", args)).data);
  return {
    check: (args) => enqueue(args.instanceId, () => limit(check, args)),
    revoke: (instanceId) =>
      call(EndpointName.Auth, "authority-revoke", { instanceId }, { deadlineMs: AUTHORITY_DEADLINE_MS }),
  };
}
