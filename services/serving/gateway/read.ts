/**
 * The gateway's read and discovery routes. A read request has a query and a signed proof, which names the caller and
 * contains the query's digest. Discovery needs no signature.
 *
 * Invariants
 * 1. Keys are built from the authenticated principal, so a caller can read only its own records.
 * 2. Permissions are read again after each record, before it or its absence is disclosed.
 */
import { decode, encode } from "../../../shared/serving/contract/codec.ts";
import type {
  Discovery,
  DiscoveryQuery,
  Disposition,
  OperationStatus,
  ReadRequest,
  Receipt,
} from "../../../shared/serving/contract/http-shapes.ts";
import { servingKey } from "../../../shared/serving/rows/keys.ts";
import {
  DEFINITION,
  MAX_PROOF_LIFETIME_MS,
  Proof,
  Read,
  SignedSend,
  sha256,
} from "../../../shared/serving/rows/records.ts";
import { refuse } from "../../../shared/serving/contract/refusals.ts";
import { discoveryOf, dispositionOf, statusOf } from "../../../shared/serving/contract/views.ts";
import type { Caller } from "./access.ts";
import type { RequestContext } from "./command.ts";
import type { Realm } from "./realm.ts";
import { POLL_MS, callerCommand, discloseProgress, findInput, readProgress } from "./receipts.ts";

/** Sends a server-sent event, or a keep-alive comment if there is no status. */
type Emit = (status?: OperationStatus) => void;

export async function handleDiscovery(
  context: RequestContext,
  { realm, name, revision }: DiscoveryQuery,
): Promise<Discovery> {
  const { store } = context.realm(realm);
  const configuration = await store.findService(name);
  const binding =
    configuration &&
    (await store.binding(configuration.service, revision === undefined ? undefined : Number(revision)));
  if (configuration === undefined || binding === undefined) throw refuse("unknown_service");
  return discoveryOf(name, configuration, binding);
}

/** Returns the response, or `undefined` once a `follow` has emitted its last event. */
export async function handleRead(
  context: RequestContext,
  request: ReadRequest,
  emit: Emit,
): Promise<object | undefined> {
  const [read, signed] = [Buffer.from(request.read, "hex"), Buffer.from(request.proof, "hex")];
  const { service, query } = decode(Read, read);
  const proof = decode(Proof, signed);
  checkProof(proof, read);
  const realm = context.realm(proof.realm);
  const claim = { ingress: proof.audience, service, principal: proof.principal, epoch: proof.epoch };
  const caller = await realm.access.authenticate(claim, signed, Buffer.from(request.signature, "hex"));
  if (!caller.policy.read) throw refuse("policy_denied");
  return realm.limit(caller.principal, (): Promise<object | undefined> => {
    switch (query.kind) {
      case "status":
        return readStatus(realm, caller, query.operation);
      case "result":
        return readResult(realm, caller, query.operation);
      case "follow":
        return follow(realm, caller, query.operation, emit, () => context.isOpen() && Date.now() < proof.expires);
      case "disposition":
        return readDisposition(realm, caller, query.input);
      case "observe":
        return observe(realm, caller, query.signed);
    }
  });
}

function checkProof({ definition, role, readDigest, expires }: Proof, read: Buffer): void {
  if (definition !== DEFINITION) throw refuse("unsupported_definition");
  if (role !== "caller") throw refuse("ineligible_role");
  if (readDigest !== sha256(read)) throw refuse("read_mismatch");
  const remainingMs = expires - Date.now();
  if (remainingMs <= 0 || remainingMs > MAX_PROOF_LIFETIME_MS) throw refuse("proof_expired");
}

async function readStatus({ store, access }: Realm, caller: Caller, id: number): Promise<OperationStatus> {
  const operation = await store.readOutcome(caller.service, servingKey.operation(caller.principal, id));
  await access.require(await access.refresh(caller), "read", operation?.value.target);
  if (operation === undefined) throw refuse("unknown_operation");
  return statusOf(caller.configuration, caller.principal, operation);
}

async function readResult(realm: Realm, caller: Caller, id: number): Promise<OperationStatus> {
  const status = await readStatus(realm, caller, id);
  if (status.phase !== "completed") throw refuse("result_not_completed", { status });
  return status;
}

async function follow(realm: Realm, caller: Caller, id: number, emit: Emit, isOpen: () => boolean): Promise<undefined> {
  const watch = realm.watch(caller.service, servingKey.operation(caller.principal, id));
  try {
    let status = await readStatus(realm, caller, id);
    emit(status);
    while (status.phase === "pending") {
      await watch.next(POLL_MS);
      if (!isOpen()) return;
      status = await readStatus(realm, caller, id);
      emit(status.phase === "pending" ? undefined : status);
    }
  } finally {
    watch.stop();
  }
}

/** A disposition is the stored rejection of the input at this stream position. */
async function readDisposition({ store, access }: Realm, caller: Caller, input: number): Promise<Disposition> {
  const rejection = await store.readOutcome(caller.service, servingKey.rejection(caller.principal, input));
  await access.require(await access.refresh(caller), "read");
  if (rejection === undefined) throw refuse("unknown_input");
  return dispositionOf(caller.configuration, rejection);
}

/** Recovers the receipt of a saved request without sending it. The request may be from an earlier epoch. */
async function observe(realm: Realm, caller: Caller, signed: SignedSend): Promise<Receipt> {
  const { operation } = callerCommand(signed.send);
  const input = await findInput(realm, caller, signed.send.sequence, encode(SignedSend, signed));
  if (input !== undefined)
    return discloseProgress(realm, caller, input, await readProgress(realm, caller, input, operation));
  await realm.access.require(await realm.access.refresh(caller), "read");
  throw refuse("unknown_input");
}
