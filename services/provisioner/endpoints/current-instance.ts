/** Authorizes the commands with which an endpoint process changes its own durable state. */
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { samePrincipal, type Caller } from "../../../shared/core/contract/principals.ts";
import { EndpointName, isCoreEndpoint } from "../../../shared/endpoints/contract/wire/names.ts";
import { recordKey } from "../../../shared/endpoints/rows/record-kinds.ts";
import { RegistrationStatus } from "../../../shared/endpoints/rows/instances.ts";
import type { SpaceContext } from "../context.ts";
import type { Writer } from "../../../shared/core/broker/storage/write.ts";
import { GOALS } from "./commit-log.ts";
import { readSpec } from "./instance-records.ts";
import type { CallingInstance } from "../../../shared/endpoints/contract/records.ts";

type Store = Pick<SpaceContext, "store" | "names" | "daemon">;

/** Runs `request` if the caller serves the instance. It may run again, and must commit with one write on `commit`. */
export function asCurrentInstance<T>(
  context: Store & Pick<SpaceContext, "commits">,
  caller: Caller,
  instance: CallingInstance,
  request: (commit: Writer) => Promise<T>,
): Promise<T> {
  return context.commits.state.run({ endpoint: instance.endpoint, token: instance.instanceId }, async (commit) => {
    await assertCurrentInstance(context, caller, instance);
    return request(commit);
  });
}

/** Call it after storing a later epoch. From then on, nothing that an earlier epoch requested can be stored. */
export async function closeCommits(
  { commits }: Pick<SpaceContext, "commits">,
  { endpoint, instanceId, epoch }: CallingInstance,
): Promise<void> {
  if (epoch <= 1) return;
  await Promise.all([
    commits.results.close({ endpoint, token: GOALS }),
    commits.state.close({ endpoint, token: instanceId }),
  ]);
}

/**
 * Throws `permission-denied` unless the caller serves the endpoint, and `expired` if a later epoch has taken over the
 * instance. A daemon may use an epoch that is not registered yet, because it starts serving while it registers.
 */
async function assertCurrentInstance(context: Store, caller: Caller, instance: CallingInstance): Promise<void> {
  const { endpoint, epoch } = instance;
  const [allowed, status] = await Promise.all([
    serves(context, caller, instance),
    bucketOf(context, "records").read(recordKey("svc", instance, "status"), RegistrationStatus),
  ]);
  const current = status?.value.epoch ?? epoch;
  if (!allowed || (epoch > current && !isCoreEndpoint(endpoint))) {
    throw notExecuted(ErrorCode.PermissionDenied, `you do not serve this instance of ${endpoint}`, "register it first");
  }
  if (epoch < current) {
    throw notExecuted(
      ErrorCode.Expired,
      `epoch ${epoch} of this instance was superseded by epoch ${current}`,
      "stop this process: another one has taken its place",
    );
  }
}

async function serves(
  context: Store,
  { principal }: Caller,
  { endpoint, instanceId }: CallingInstance,
): Promise<boolean> {
  if (!isCoreEndpoint(endpoint))
    return (await readSpec(context, endpoint, instanceId))?.value.owner === principal.owner;
  // A core endpoint is a built-in one, served by a daemon. All daemons share one owner, which is taken here from the
  // provisioner's principal, and each is named after its endpoint.
  return samePrincipal(principal, { ...context.daemon(EndpointName.Provisioner), actor: endpoint });
}
