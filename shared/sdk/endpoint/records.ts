/** A hosted endpoint's records (§13.4). Each kind is declared as an attribute of one of its clusters. */
import { z } from "zod";
import { type Call, callBuiltin } from "../../endpoints/client/caller.ts";
import { EndpointRecord, type CallingInstance } from "../../endpoints/contract/records.ts";
import { STATE_CLUSTER } from "../../checkpoints/contract/commands.ts";
import { badRequest } from "../../core/contract/errors.ts";
import type { ClusterDeclaration } from "../../endpoints/contract/schema/declare.ts";
import { declaringCluster, parseDeclared } from "./declared.ts";

/** A kind of record. List it in a cluster's `attributes`. */
export type RecordDeclaration<Spec = unknown, Status = unknown> = {
  readonly name: string;
  readonly spec: z.ZodType<unknown, Spec>;
  readonly status: z.ZodType<unknown, Status>;
  /** The combined schema that the contract publishes. */
  readonly schema: z.ZodType;
};

/**
 * Declares a kind of record, with schemas for its desired state (`spec`) and its observed state (`status`).
 * @see docs/services/records.md#declare-and-write-them
 */
export function defineRecord<Spec, Status>(
  kind: Omit<RecordDeclaration<Spec, Status>, "schema">,
): RecordDeclaration<Spec, Status> {
  return { ...kind, schema: z.object({ spec: kind.spec, status: kind.status.optional() }) };
}

/** A record of a declared kind. */
export type TypedRecord<Spec, Status> = Omit<EndpointRecord, "spec" | "status"> & {
  readonly spec: Spec;
  readonly status?: Status;
};

/**
 * Reads and writes the records of one kind. Get it from `host.records`.
 *
 * Each write takes the record as last read, and throws `conflict` if the part that it replaces has changed since.
 */
export type Records<Spec, Status> = {
  readonly get: (id: string) => Promise<TypedRecord<Spec, Status> | undefined>;
  /** `id` is 1 to 64 letters, digits, `_` or `-`. Throws `conflict` if the record exists. */
  readonly create: (id: string, spec: Spec) => Promise<TypedRecord<Spec, Status>>;
  readonly setSpec: (record: EndpointRecord, spec: Spec) => Promise<TypedRecord<Spec, Status>>;
  /** Stores the record's `specRevision` as `observedSpecRevision`. */
  readonly setStatus: (record: EndpointRecord, status: Status) => Promise<TypedRecord<Spec, Status>>;
  readonly delete: (record: EndpointRecord) => Promise<void>;
};

export function openRecords<Spec, Status>(
  call: Call,
  instance: CallingInstance,
  clusters: readonly ClusterDeclaration[],
  kind: RecordDeclaration<Spec, Status>,
): Records<Spec, Status> {
  type Typed = TypedRecord<Spec, Status>;
  // Throws if the kind is not in the contract.
  declaringCluster(clusters, "attributes", kind);
  const send = async (args: object): Promise<EndpointRecord | undefined> => {
    const answer = await callBuiltin(call, STATE_CLUSTER, "record", {
      ...instance,
      kind: kind.name,
      ...args,
    });
    return answer.record;
  };
  const write = async (op: "spec" | "status", value: unknown, args: object): Promise<Typed> => {
    if (value === undefined) throw badRequest(`the ${op} of a record must be a JSON value`);
    return EndpointRecord.parse(await send({ op, value: await parseDeclared(kind[op], value, op), ...args })) as Typed;
  };
  return {
    get: async (id) => (await send({ op: "get", id })) as Typed | undefined,
    create: (id, spec) => write("spec", spec, { id, revision: 0 }),
    setSpec: ({ id, specRevision }, spec) => write("spec", spec, { id, revision: specRevision }),
    setStatus: ({ id, specRevision, statusRevision }, status) =>
      write("status", status, { id, revision: statusRevision, observedSpecRevision: specRevision }),
    delete: async ({ id, specRevision }) => {
      await send({ op: "delete", id, revision: specRevision });
    },
  };
}
