/**
 * The command route: appends a signed request to its service's log of inputs, then waits briefly for its outcome.
 *
 * Invariants
 * 1. The signed bytes are stored unchanged, once for each of the caller's sequence numbers. Sending them again finds
 *    the same input.
 * 2. An exhausted quota never refuses a retry, or the first attempts to cancel a pending operation.
 * 3. The end of a wait or a connection has no effect on the operation.
 */
import { isCode } from "../../../shared/core/broker/errors.ts";
import { ErrorCode } from "../../../shared/core/contract/errors.ts";
import { decode } from "../../../shared/serving/contract/codec.ts";
import type { CommandRequest, Receipt } from "../../../shared/serving/contract/http-shapes.ts";
import { servingKey } from "../../../shared/serving/rows/keys.ts";
import { Send } from "../../../shared/serving/rows/records.ts";
import { refuse } from "../../../shared/serving/contract/refusals.ts";
import { receiptOf } from "../../../shared/serving/contract/views.ts";
import type { Caller } from "./access.ts";
import type { Realm } from "./realm.ts";
import { POLL_MS, type Progress, callerCommand, discloseProgress, findInput, readProgress } from "./receipts.ts";

/** The context of one HTTP request. */
export type RequestContext = {
  /** Throws if the gateway does not serve the space. */
  readonly realm: (name: string) => Realm;
  /** False once the client has disconnected or the gateway is stopping. */
  readonly isOpen: () => boolean;
};

export async function handleCommand(context: RequestContext, request: CommandRequest): Promise<Receipt> {
  const [signed, signature] = [Buffer.from(request.send, "hex"), Buffer.from(request.signature, "hex")];
  const send = decode(Send, signed);
  const { operation: id } = callerCommand(send);
  const realm = context.realm(send.realm);
  const caller = await realm.access.authenticate(send, signed, signature);
  return realm.limit(caller.principal, async () => {
    const watch = realm.watch(caller.service, servingKey.operation(caller.principal, id));
    try {
      const { input, isNew } = await accept(realm, caller, send, Buffer.concat([signed, signature]));
      if (!caller.policy.read) return receiptOf(input);
      const deadline = performance.now() + request.waitMs;
      let progress = isNew ? {} : await readProgress(realm, caller, input, id);
      while (!isFinal(progress) && performance.now() < deadline && context.isOpen()) {
        const operation = await watch.next(Math.min(POLL_MS, Math.max(0, deadline - performance.now())));
        // `correlation` is the input that admitted the operation. If that is ours, there is no rejection to look up.
        progress =
          operation?.value.correlation === input ? { operation } : await readProgress(realm, caller, input, id);
      }
      return await discloseProgress(realm, caller, input, progress);
    } finally {
      watch.stop();
    }
  });
}

function isFinal({ rejection, operation }: Progress): boolean {
  return rejection !== undefined || (operation !== undefined && operation.value.phase !== "pending");
}

/** `input` is the request's position in the stream. `isNew` is false if the same bytes were already stored. */
type Accepted = { readonly input: number; readonly isNew: boolean };

async function accept(realm: Realm, caller: Caller, send: Send, frame: Buffer): Promise<Accepted> {
  const { store, quotas } = realm;
  const { cancels } = await authorize(realm, caller, send);
  let exhausted = await quotas.check(caller.service, caller.principal);
  if (exhausted === undefined || (cancels !== undefined && quotas.allowsCancel(exhausted, cancels))) {
    try {
      const { seq, data } = await store.createOnce(store.subjects.input(caller.service, send), frame);
      if (!frame.equals(data)) throw refuse("sequence_conflict");
      // `createOnce` returns this very buffer only if it wrote it.
      const isNew = data === frame;
      if (isNew) quotas.onAccepted(seq);
      return { input: seq, isNew };
    } catch (error) {
      if (!isCode(error, ErrorCode.ResourceExhausted)) throw error;
      exhausted = "storage_full";
    }
  }
  // The quota is exhausted, so only a retry of a request that is already stored succeeds.
  const input = await findInput(realm, caller, send.sequence, frame);
  if (input === undefined) throw refuse(exhausted);
  return { input, isNew: false };
}

/**
 * Checks the caller's permission for the endpoint (`application`) that the command would reach. If the command would
 * cancel a pending operation, `cancels` is the position of the input that admitted it.
 */
async function authorize({ store, access }: Realm, caller: Caller, send: Send): Promise<{ readonly cancels?: number }> {
  const command = callerCommand(send);
  const readOperation = () =>
    store.readOutcome(caller.service, servingKey.operation(caller.principal, command.operation));
  if (command.kind === "cancel") {
    const operation = await readOperation();
    await access.require(caller, "command", operation?.value.target);
    return operation?.value.phase === "pending" ? { cancels: operation.value.correlation } : {};
  }
  const binding = await store.binding(caller.service, command.revision);
  const existing = binding === undefined ? await readOperation() : undefined;
  await access.require(caller, "command", binding?.application ?? existing?.value.target);
  // A future revision could name an application that the caller may not use. An existing operation cannot reach it:
  // its record is never removed, so the processor rejects the command as a conflict.
  if (binding === undefined && existing === undefined) throw refuse("revision_mismatch");
  return {};
}
