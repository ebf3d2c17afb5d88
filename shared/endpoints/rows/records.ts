/**
 * The keys and rows of the record kinds that endpoints declare: `<endpoint>.record.<kind>.<id>.spec` and `.status`.
 *
 * A custom endpoint's name is reverse-DNS, so these keys cannot collide with the kinds in `./record-kinds.ts`.
 */
import { z } from "zod";
import { badRequest } from "../../core/contract/errors.ts";
import { writeToken } from "../contract/wire/forms.ts";
import { endpointToken, isCoreEndpoint } from "../contract/wire/names.ts";
import type { RecordHalf } from "./record-kinds.ts";

/** The kind that every endpoint has: one record per instance, written by registration. */
export const INSTANCE_KIND = "svc";

export type RecordRef = { readonly endpoint: string; readonly kind: string; readonly id: string };

/** `uid` is chosen when the record is created. A status with another `uid` belongs to a deleted record. */
export const SpecRow = z.object({ v: z.literal(1), uid: z.string(), value: z.unknown() });
/** `observedSpecRevision` is the revision of the spec that this status describes. */
export const StatusRow = SpecRow.extend({ observedSpecRevision: z.int().nonnegative() });

/** Matches either the spec or the status key of every record that an endpoint declares. */
export const customRecordFilter = (half: RecordHalf): string => `*.record.*.*.${half}`;

/** Matches every key that a client can watch. */
export const WATCHED_RECORDS = [`${INSTANCE_KIND}.>`, "*.record.>"] as const;

/** In a key, the dots of an endpoint's name become `_`, so only a custom endpoint's token contains one. */
export const isCustomRecordKey = (key: string): boolean => /^[^.]+_[^.]+\.record\./.test(key);

function kindPrefix(endpoint: string, kind: string): string {
  if (kind === INSTANCE_KIND) return `${INSTANCE_KIND}.${endpointToken(endpoint)}`;
  if (isCoreEndpoint(endpoint)) throw badRequest(`the endpoint ${endpoint} has only records of kind ${INSTANCE_KIND}`);
  return `${endpointToken(endpoint)}.record.${writeToken("kind", kind)}`;
}

export function endpointRecordKey({ endpoint, kind, id }: RecordRef, half: RecordHalf): string {
  return `${kindPrefix(endpoint, kind)}.${writeToken("id", id)}.${half}`;
}

/** Matches both halves of one record, or of every record of a kind. */
export function endpointRecordFilter(endpoint: string, kind: string, id: string | undefined): string {
  return `${kindPrefix(endpoint, kind)}.${id === undefined ? "*" : writeToken("id", id)}.*`;
}

/** Matches the records that an endpoint declares, optionally of one kind. */
export const declaredRecordFilter = (endpoint: string, kind = "*"): string =>
  `${endpointToken(endpoint)}.record.${kind}.>`;

/** The id in a key or subject that `endpointRecordFilter` matches. */
export const recordIdOf = (key: string): string => key.split(".").at(-2) ?? "";
