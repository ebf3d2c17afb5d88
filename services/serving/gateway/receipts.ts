/** Finds out what became of a signed request, and reports it to a caller who may still read it. */
import { leaderLast } from "../../../shared/core/broker/storage/reads.ts";
import type { Receipt } from "../../../shared/serving/contract/http-shapes.ts";
import { type Key, recordIn, servingKey } from "../../../shared/serving/rows/keys.ts";
import type { CommandOf, Operation, Rejection, Send } from "../../../shared/serving/rows/records.ts";
import { refuse } from "../../../shared/serving/contract/refusals.ts";
import { type Stored, dispositionOf, receiptOf, statusOf } from "../../../shared/serving/contract/views.ts";
import type { Caller } from "./access.ts";
import type { Realm } from "./realm.ts";

/** How often a waiting request reads the store, in case the processor's announcement of a commit was lost. */
export const POLL_MS = 1000;

/** Both fields are absent until the service has processed the stored request. */
export type Progress = {
  readonly rejection?: Stored<Rejection> | undefined;
  readonly operation?: Stored<Operation> | undefined;
};

export function callerCommand({ command }: Send): CommandOf<"submit" | "cancel"> {
  if (command.kind !== "submit" && command.kind !== "cancel") throw refuse("unauthorized");
  return command;
}

/** Returns the position at which the caller's request was accepted, if exactly these bytes were. */
export async function findInput(
  { store }: Realm,
  { service, principal }: Caller,
  sequence: number,
  frame: Buffer,
): Promise<number | undefined> {
  const entry = await leaderLast(store.nc, store.stream, store.subjects.input(service, { principal, sequence }));
  return entry !== undefined && frame.equals(entry.data) ? entry.seq : undefined;
}

export async function readProgress(
  { store }: Realm,
  { service, principal }: Caller,
  input: number,
  id: number,
): Promise<Progress> {
  // `active` is the processor's latest commit, and its cursor is the position of the last request or other input that
  // it handled. Read it first: until the cursor reaches `input`, a missing rejection proves nothing.
  const active = await store.read(service, servingKey.active);
  if (active === undefined || active.value.cursor < input) return {};
  const read = async <T>(key: Key<T>): Promise<Stored<T> | undefined> => {
    // Pending operations and the newest outcomes and rejections are in the commit. Older ones have their own keys.
    const value = recordIn(active.value, key);
    return value === undefined ? store.read(service, key) : { value, revision: active.revision };
  };
  const [rejection, operation] = await Promise.all([
    read(servingKey.rejection(principal, input)),
    read(servingKey.operation(principal, id)),
  ]);
  return { rejection, operation };
}

/** Checks the caller's permissions again, then returns the receipt or throws the recorded rejection. */
export async function discloseProgress(
  { access }: Realm,
  caller: Caller,
  input: number,
  { rejection, operation }: Progress,
): Promise<Receipt> {
  const { configuration, principal } = caller;
  await access.require(await access.refresh(caller), "read", operation?.value.target);
  if (rejection === undefined) return receiptOf(input, operation && statusOf(configuration, principal, operation));
  throw refuse(rejection.value.reason, { rejected: dispositionOf(configuration, rejection) });
}
