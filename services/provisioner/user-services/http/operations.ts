/**
 * The `svcop` rows, which tie the id of a request over HTTP to its body (§13.1).
 *
 * Invariants
 * 1. A row is created before the request's first effect, and is completed once, by compare-and-set.
 * 2. No row is removed. A delete marker is an error, so that an id is never used twice.
 */
import { hash } from "node:crypto";
import { type Row, unreadableRowError } from "../../../../shared/core/broker/storage/bucket.ts";
import { canonicalDigest } from "../../../../shared/core/contract/canonical.ts";
import { recordKey } from "../../../../shared/endpoints/rows/record-kinds.ts";
import type { AuthorityRequest } from "../../../../shared/user-services/contract/http.ts";
import { OperationRow, type Proposal } from "../../../../shared/user-services/rows.ts";
import { type ServiceContext, recordsOf } from "../store.ts";
import { changedBody } from "./denials.ts";
import type { z } from "zod";

export type Operation = { readonly operationId: string; readonly owner: string; readonly digest: string };

const shortHash = (text: string): string => hash("sha256", text).slice(0, 32);

/** All of a space's requests share one range of ids. */
export const operationIdOf = (space: string, requestId: string): string =>
  shortHash(["cotal-service-host-op", space, requestId].join("\0"));

type RequestKey = Pick<AuthorityRequest, "accountPublicKey" | "space" | "endpoint" | "name" | "requestId"> & {
  readonly operation: string;
};

/** A request to the authority route needs an id that is unique only for its owner, instance and operation. */
export function authorityOperationId(owner: string, key: RequestKey): string {
  const { accountPublicKey, space, endpoint, name, operation, requestId } = key;
  const fields = ["cotal-service-endpoint-authority", 1, accountPublicKey, space, owner, endpoint, name, operation];
  return operationIdOf(space, shortHash(JSON.stringify([...fields, requestId])));
}

export const authorityOperation = (owner: string, request: AuthorityRequest): Operation => ({
  operationId: authorityOperationId(owner, request),
  owner,
  digest: canonicalDigest(request),
});

/** Covers everything that an owner approves. */
export const proposalDigest = ({ instanceId, endpoint, name, host, clusterDigests }: Proposal): string =>
  canonicalDigest({ instanceId, endpoint, name, host, clusterDigests });

/** Like `Bucket.read`, but throws for a delete marker too. */
export async function readPermanent<T>(
  context: ServiceContext,
  key: string,
  schema: z.ZodType<T>,
): Promise<Row<T> | undefined> {
  const row = await recordsOf(context).get(key);
  if (row === undefined) return undefined;
  const { data } = schema.safeParse(row.value);
  if (data === undefined) throw unreadableRowError(key);
  return { value: data, revision: row.revision };
}

const keyOf = (id: string): string => recordKey("svcop", { id });

export const readOperation = (context: ServiceContext, operationId: string): Promise<Row<OperationRow> | undefined> =>
  readPermanent(context, keyOf(operationId), OperationRow);

/** Returns the row of an earlier attempt. Denies the request if its id belongs to another. */
export async function findOperation(
  context: ServiceContext,
  { operationId, owner, digest }: Operation,
): Promise<Row<OperationRow> | undefined> {
  const row = await readOperation(context, operationId);
  if (row !== undefined && (row.value.owner !== owner || row.value.digest !== digest)) throw changedBody();
  return row;
}

export async function bindOperation(context: ServiceContext, operation: Operation): Promise<Row<OperationRow>> {
  const found = await findOperation(context, operation);
  if (found !== undefined) return found;
  const value = { owner: operation.owner, digest: operation.digest, at: context.now() };
  const revision = await recordsOf(context.state).tryCreate(keyOf(operation.operationId), value);
  return revision === undefined ? bindOperation(context, operation) : { value, revision };
}

/** Returns the completed row, which has the result of a concurrent attempt if that was first. */
export async function completeOperation(
  context: ServiceContext,
  operation: Operation,
  result: Pick<OperationRow, "answer" | "instanceId">,
): Promise<OperationRow> {
  const { value, revision } = await bindOperation(context, operation);
  if (value.answer !== undefined || value.instanceId !== undefined) return value;
  const completed = { ...value, ...result };
  const stored = await recordsOf(context.state).tryPut(keyOf(operation.operationId), completed, {
    ifRevision: revision,
  });
  return stored === undefined ? completeOperation(context, operation, result) : completed;
}
