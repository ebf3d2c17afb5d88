/**
 * Registers user-defined endpoints and renews their credentials (§13.7).
 *
 * Steps: validate the contract, freeze the instance's gate (`shared/identity/server/instances`), publish the artifacts,
 * write the governance head, spec and status, complete the predecessor's commits, open the gate, then record and return
 * the credential. Every step is idempotent.
 *
 * Invariants
 * 1. The name, contract and key are validated before the first write.
 * 2. The owner comes from the request subject. The caller supplies only its contract and key.
 * 3. Registrations are rate-limited per owner, because each leaves permanent rows.
 * 4. A credential covers one instance and epoch. It expires within minutes, because in a static space it cannot be
 *    revoked without the operator key.
 */
import { createHash } from "node:crypto";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import {
  CotalError,
  ErrorCode,
  Outcome,
  notExecuted,
  toCotalError,
  withOutcome,
  RETRY_AFTER,
} from "../../../shared/core/contract/errors.ts";
import { generateLifecycleUid, encodeToken, type Caller } from "../../../shared/core/contract/principals.ts";
import { fetchCluster } from "../../../shared/endpoints/contract/schema/resolve.ts";
import { governedBindings } from "../../../shared/endpoints/contract/schema/traits.ts";
import type {
  RegisterAnswer,
  ServeCredential,
  ServiceRegisterArgs,
  ServiceRenewArgs,
} from "../../../shared/spaces/contract/provisioner-shapes.ts";
import type { InstanceLogin } from "../../../shared/identity/rows/logins.ts";
import { recordKey } from "../../../shared/endpoints/rows/record-kinds.ts";
import { RegistrationStatus, type RegistrationSpec } from "../../../shared/endpoints/rows/instances.ts";
import { mintInstanceJwt } from "../../../shared/profiles/instance-jwt.ts";
import { artifactFetcher, publishArtifacts } from "./artifacts.ts";
import type { Registration, SpaceContext } from "../context.ts";
import { readSpec, specOf, writeSpec, writeStatus } from "./instance-records.ts";
import { closeCommits } from "./current-instance.ts";
import { assertCustomEndpointName } from "./endpoint-names.ts";
import { checkGovernanceHead, updateGovernanceHead } from "./governance.ts";
import { readSubmittedContract, type SubmittedContract } from "./submitted-contract.ts";
import { assertTakeoverAllowed } from "./strict-takeover.ts";
import { assertKeepsTraits } from "./traits.ts";
import { AuthorityRow, authorityKey } from "../../../shared/identity/rows/authorities.ts";
import { describeReserved } from "../../../shared/endpoints/contract/schema/descriptor.ts";

export async function registerService(
  context: SpaceContext,
  { principal: { owner, actor }, uid }: Caller,
  { endpoint, instanceId: requestedId, userKey, clusterDigests, artifacts }: ServiceRegisterArgs,
): Promise<RegisterAnswer> {
  assertCustomEndpointName(endpoint);
  // `registration` holds the ledger and signing key. An open space has neither.
  const { registration } = context;
  if (requestedId !== undefined) await assertTakeoverAllowed(context, { endpoint, instanceId: requestedId, userKey });
  enforceRateLimit(context, owner);
  const published = artifactFetcher(context);
  const spec = specOf(endpoint, owner, [...new Set(clusterDigests)]);
  const { submitted, commands } = await preflight(async () => {
    const contract = await readSubmittedContract(clusterDigests, artifacts, published);
    const names = contract.commands.map(({ name }) => name);
    // A trial mint, which throws if the key or a command is invalid. Its result is discarded.
    if (registration !== undefined)
      await mint(context, registration, {
        ...WORST_CASE,
        endpoint,
        host: { owner, actor, uid },
        userKey,
        commands: names,
      });
    await checkGovernanceHead(context, { spec, submitted: contract, published });
    return { submitted: contract, commands: names };
  });

  const pending =
    registration === undefined
      ? await beginInOpenSpace(context, endpoint, requestedId)
      : await registration.ledger.begin({ endpoint, owner, userKey, instanceId: requestedId });
  const { instanceId, epoch } = pending;
  await publishArtifacts(context, submitted.artifacts);
  const instanceSpec = { ...spec, epoch, ...activationOf(submitted.commands) };
  await updateGovernanceHead(context, { opId: pending.opId, instanceId, spec: instanceSpec, submitted, published });
  const registrationRevision = await writeSpec(context, instanceId, instanceSpec);
  const status = { epoch, state: "starting", observedSpecRevision: registrationRevision };
  await writeStatus(context, { endpoint, instanceId }, status);
  await closeCommits(context, { endpoint, instanceId, epoch });
  const answer = { registrationRevision, instanceId, epoch, ...describeReserved(submitted.commands) };
  if (registration === undefined) return answer;
  await registration.ledger.open({ ...pending, endpoint, registrationRevision });
  const mintInput = { endpoint, host: { owner, actor, uid }, userKey, commands, instanceId, epoch };
  return { ...answer, credential: await recordAndMint(context, registration, mintInput) };
}

/** Sets `activation` for a virtual endpoint: one that has only pools, and so needs no running instance. */
function activationOf(commands: SubmittedContract["commands"]): Pick<RegistrationSpec, "activation"> {
  if (commands.length === 0 || commands.some(({ pool }) => pool === undefined)) return {};
  return { activation: { capacity: commands.reduce((sum, { pool }) => sum + (pool?.capacity ?? 0), 0) } };
}

/** Keeps a crash-looping service from filling the ledger. */
export function enforceRateLimit({ registrations }: SpaceContext, owner: string): void {
  // `wait` returns the seconds until a token is available, or 0. `take` consumes one only if it is available.
  const wait = registrations.wait(owner);
  registrations.take(owner);
  if (wait === 0) return;
  throw new CotalError(ErrorCode.ResourceExhausted, "this owner's endpoints register too often", {
    outcome: Outcome.NotExecuted,
    next: "try again later, and check whether a service is restarting repeatedly",
    details: [{ kind: RETRY_AFTER, ms: wait * 1000 }],
  });
}

/** Runs checks that write nothing, and marks their errors `not-executed`. */
async function preflight<T>(check: () => Promise<T>): Promise<T> {
  try {
    return await check();
  } catch (error) {
    throw withOutcome(toCotalError(error), Outcome.NotExecuted);
  }
}

/** Issues a new credential for the same instance, epoch and contract. */
export async function renewService(
  context: SpaceContext,
  { principal: { owner, actor }, uid }: Caller,
  { endpoint, instanceId, epoch, userKey }: ServiceRenewArgs,
): Promise<RegisterAnswer> {
  assertCustomEndpointName(endpoint);
  const found = await readSpec(context, endpoint, instanceId);
  if (found === undefined || found.value.owner !== owner) {
    throw notExecuted(
      ErrorCode.NotFound,
      `${endpoint} has no instance ${instanceId} that belongs to this owner`,
      "register it again",
    );
  }
  if (found.value.epoch !== epoch) {
    throw notExecuted(
      ErrorCode.Expired,
      `epoch ${epoch} of this instance is no longer current`,
      "stop this process, or register again",
    );
  }
  const answer = { registrationRevision: found.revision, instanceId, epoch };
  const { registration } = context;
  if (registration === undefined) return answer;
  const authority = await bucketOf(context, "records").read(authorityKey(instanceId), AuthorityRow);
  if (authority?.value.family !== registration.family) {
    throw notExecuted(
      ErrorCode.PermissionDenied,
      `instance ${instanceId} was registered under another kind of authority`,
    );
  }
  const published = artifactFetcher(context);
  const clusters = await Promise.all(found.value.clusterDigests.map((digest) => fetchCluster(digest, published)));
  await assertKeepsTraits(context, endpoint, governedBindings(clusters));
  const commands = clusters.flatMap((cluster) => cluster.commands.map(({ name }) => name));
  const mintInput = { endpoint, host: { owner, actor, uid }, userKey, commands, instanceId, epoch };
  return { ...answer, credential: await recordAndMint(context, registration, mintInput) };
}

type MintInput = Omit<InstanceLogin, "inboxNonce" | "expires">;

/** The longest possible values, for the trial mint that runs before the real ones are known. */
const WORST_CASE = {
  instanceId: "x".repeat(32),
  epoch: Number.MAX_SAFE_INTEGER,
  inboxNonce: "x".repeat(26),
  expires: 1,
};

async function recordAndMint(
  context: SpaceContext,
  registration: Registration,
  mintInput: MintInput,
): Promise<ServeCredential> {
  const expires = Math.floor(context.now() / 1000) + registration.lifeSeconds;
  const { endpoint, host, instanceId, epoch, userKey } = mintInput;
  // Derived from the key, so that a renewed credential keeps its inbox.
  const inboxNonce = encodeToken(createHash("sha256").update(userKey).digest(), 26);
  const login = { ...mintInput, inboxNonce, expires };
  const calloutJwt = await registration.recordLogin(login);
  await registration.ledger.enter({ endpoint, owner: host.owner, instanceId, epoch, userKey, expires });
  return { jwt: calloutJwt ?? (await mint(context, registration, login)), inboxNonce, expires };
}

const mint = ({ space, settings }: SpaceContext, { accountKey, signer }: Registration, login: InstanceLogin) =>
  mintInstanceJwt(login, { space, accountKey, signer, limits: settings.limits.agent });

/** An open space has no authentication, so any caller can take over an instance at a new epoch. */
async function beginInOpenSpace(context: SpaceContext, endpoint: string, requestedId: string | undefined) {
  const instanceId = requestedId ?? generateLifecycleUid(context.random);
  const key = recordKey("svc", { endpoint, instanceId }, "status");
  const status = await bucketOf(context, "records").update(key, (current) => {
    const before = RegistrationStatus.safeParse(current).data ?? { epoch: 0, observedSpecRevision: 0 };
    return { ...before, epoch: before.epoch + 1, state: "starting" };
  });
  return { instanceId, epoch: status?.epoch ?? 1, opId: `open-${instanceId}` };
}
