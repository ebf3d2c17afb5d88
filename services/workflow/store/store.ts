/** Typed access to the buckets that the workflow host uses. Reads go to the stream leader. */
import type { NatsConnection } from "@nats-io/transport-node";
import type { z } from "zod";
import { isConflict } from "../../../shared/core/broker/errors.ts";
import { readJson, unreadableRowError } from "../../../shared/core/broker/storage/json-rows.ts";
import { allRows } from "../../../shared/core/broker/storage/rows.ts";
import { createWriter } from "../../../shared/core/broker/storage/write.ts";
import { kvKey } from "../../../shared/core/contract/broker-subjects.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { encodeJson, parseJson } from "../../../shared/core/contract/json.ts";
import { bucketStream, spaceNames } from "../../../shared/core/contract/names.ts";
import type { Watch } from "../../../shared/workflows/rows/runs.ts";

export type Stored<T> = { readonly value: T; readonly revision: number };

export type Bucket = {
  readonly name: string;
  readonly read: <T>(key: string, schema: z.ZodType<T>) => Promise<Stored<T> | undefined>;
  /** Like `read`, but throws `failed-precondition` if there is no row. */
  readonly require: <T>(key: string, schema: z.ZodType<T>) => Promise<Stored<T>>;
  /** Reads the matching rows with a revision above `after`, in write order, skipping unreadable ones. */
  readonly list: <T>(
    filter: string,
    schema: z.ZodType<T>,
    after?: number,
  ) => Promise<(Stored<T> & { readonly key: string })[]>;
  /** Returns false if the row already exists. */
  readonly create: (key: string, value: object) => Promise<boolean>;
  /** Replaces the given revision, or creates the row if it is 0. Throws `conflict` if the row has changed. */
  readonly write: (key: string, value: object, revision: number) => Promise<number>;
  /** Describes a wait for a change after the given revision. */
  readonly watch: (filter: string, after: number) => Watch;
};

export type Store = Readonly<Record<"workflow" | "records" | "admission" | "acl", Bucket>> & {
  readonly nc: NatsConnection;
  readonly space: string;
};

export function openStore(nc: NatsConnection, space: string): Store {
  const { bucket } = spaceNames(space);
  return {
    nc,
    space,
    workflow: openBucket(nc, bucket.workflow),
    records: openBucket(nc, bucket.records),
    admission: openBucket(nc, bucket.admission),
    acl: openBucket(nc, bucket.acl),
  };
}

function openBucket(nc: NatsConnection, name: string): Bucket {
  const stream = bucketStream(name);
  const writer = createWriter({ nc });
  const bucket: Bucket = {
    name,
    read: async (key, schema) => {
      const row = await readJson(nc, name, key);
      if (row === undefined || row.deleted) return undefined;
      const parsed = schema.safeParse(row.value);
      if (!parsed.success) throw unreadableRowError(key);
      return { value: parsed.data, revision: row.revision };
    },
    require: async (key, schema) => {
      const row = await bucket.read(key, schema);
      if (row !== undefined) return row;
      throw notExecuted(ErrorCode.FailedPrecondition, `row ${key} is missing from ${name}`, "run cotal doctor");
    },
    list: async (filter, schema, after = 0) => {
      const rows = [];
      for await (const { key, seq, data } of allRows(nc, name, {
        filter,
        cursor: after + 1,
        limit: 100,
        via: "leader",
      })) {
        const parsed = schema.safeParse(parseJson(data));
        if (parsed.success) rows.push({ key, value: parsed.data, revision: seq });
      }
      return rows;
    },
    create: async (key, value) => {
      try {
        await bucket.write(key, value, 0);
        return true;
      } catch (error) {
        if (isConflict(error)) return false;
        throw error;
      }
    },
    write: (key, value, revision) =>
      revision === 0
        ? writer.create(stream, kvKey(name, key), encodeJson(value))
        : writer.cas(stream, kvKey(name, key), encodeJson(value), revision),
    watch: (filter, after) => ({ stream, filter: kvKey(name, filter), after }),
  };
  return bucket;
}
