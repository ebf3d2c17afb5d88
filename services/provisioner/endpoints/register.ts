/**
 * `register`: records a daemon instance's status, or issues a credential to a custom endpoint (`registration.ts`).
 *
 * Daemons send no contract, because theirs is built in. Each may register only its own endpoint and instances, but
 * the auth service also registers remote managers.
 */
import type { z } from "zod";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { CotalError, ErrorCode, Outcome } from "../../../shared/core/contract/errors.ts";
import { samePrincipal, type Caller } from "../../../shared/core/contract/principals.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/grammar.ts";
import { isInstanceOf } from "../../../shared/endpoints/contract/wire/instances.ts";
import { REMOTE_MANAGER } from "../../../shared/endpoints/rows/instances.ts";
import { AuthorityRow, authorityKey } from "../../../shared/identity/rows/authorities.ts";
import { isBuiltinEndpoint } from "../../../shared/profiles/builtin-contracts.ts";
import type {
  BuiltinRegisterArgs,
  RegisterAnswer,
  RegisterArgs,
} from "../../../shared/spaces/contract/provisioner-shapes.ts";
import type { SpaceContext } from "../context.ts";
import { closeCommits } from "./current-instance.ts";
import { registerInstance, writeStatus } from "./instance-records.ts";
import { registerService, renewService } from "./registration.ts";

export async function register(context: SpaceContext, caller: Caller, args: RegisterArgs): Promise<RegisterAnswer> {
  // Only a daemon sends `state`. A custom endpoint sends `epoch` to renew, and omits it to register.
  if ("state" in args) return registerDaemon(context, caller, args);
  return "epoch" in args ? renewService(context, caller, args) : registerService(context, caller, args);
}

async function registerDaemon(
  context: SpaceContext,
  { principal, uid }: Caller,
  { endpoint, instanceId, epoch, state }: z.infer<typeof BuiltinRegisterArgs>,
): Promise<RegisterAnswer> {
  if (endpoint === EndpointName.Manager && samePrincipal(principal, context.daemon(EndpointName.Auth))) {
    const authority = (await bucketOf(context, "records").read(authorityKey(instanceId), AuthorityRow))?.value;
    if (authority?.endpoint === endpoint) {
      const remote = { endpoint, instanceId, owner: authority.owner, endpointType: REMOTE_MANAGER };
      return { registrationRevision: await registerInstance(context, remote), instanceId, epoch };
    }
  }
  const daemon = isBuiltinEndpoint(endpoint) ? context.daemon(endpoint) : undefined;
  // A manager generates and stores its instance ID, so any is accepted. Other daemons' IDs derive from their UID.
  const isValidId = endpoint === EndpointName.Manager || isInstanceOf(uid, instanceId);
  const isOwnInstance = daemon !== undefined && samePrincipal(daemon, principal) && isValidId;
  if (!isBuiltinEndpoint(endpoint) || !isOwnInstance) {
    throw new CotalError(ErrorCode.PermissionDenied, `this caller is not the daemon that serves ${endpoint} here`, {
      outcome: Outcome.NotExecuted,
      next: "a built-in endpoint can be registered only by its own daemon",
    });
  }
  const instance = { endpoint, instanceId, owner: principal.owner };
  const registrationRevision = await registerInstance(context, instance);
  await writeStatus(context, instance, { epoch, state, observedSpecRevision: registrationRevision });
  if (state !== "stopped") await closeCommits(context, { endpoint, instanceId, epoch });
  return { registrationRevision, instanceId, epoch };
}
