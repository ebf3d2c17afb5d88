/**
 * Instance status reports (§13.2), published to `cotal.<space>.epr.<endpoint>.<instanceId>.<epoch>.svc.status` (`epr`
 * marks an endpoint's record updates). Only the provisioner's record writer reads them, to update the records bucket.
 *
 * Invariants
 * 1. The instance and epoch come from the subject, which the credential restricts. An epoch in the body is ignored.
 * 2. A report's size and shape are checked before it is used.
 */
import { z } from "zod";
import { hasProvenance } from "../../../core/contract/headers.ts";
import { parseJson } from "../../../core/contract/json.ts";
import { ROOT, spaceToken } from "../../../core/contract/subjects.ts";
import { RegistrationStatus } from "../../rows/instances.ts";
import { joinSubject } from "./forms.ts";
import { parseDataSubject, dataSubject } from "./data-subjects.ts";

/** A report is stored under the key `svc.<endpoint>.<instanceId>.status`. */
const KIND = "svc";
const QUALIFIER = "status";

export const MAX_STATUS_BYTES = 4096;

/** The process that sent a report. */
export type StatusSource = { readonly endpoint: string; readonly instanceId: string; readonly epoch: number };

/** The body of a report. The record writer adds the epoch and sequence. */
export const StatusReport = z.looseObject({
  state: RegistrationStatus.shape.state,
  /** The KV revision of the instance's registration (its `spec` row) that this report refers to. */
  observedSpecRevision: RegistrationStatus.shape.observedSpecRevision,
});
export type StatusReport = z.infer<typeof StatusReport>;

export function statusSubject(space: string, { endpoint, instanceId, epoch }: StatusSource): string {
  return dataSubject(space, { category: "epr", endpoint, instanceId, epoch, kind: KIND, qualifier: QUALIFIER });
}

/** The record writer's consumer filter, which matches all instances' reports. */
export function statusReportFilter(space: string): string {
  return joinSubject([ROOT, spaceToken(space), "epr", "*", "*", "*", KIND, QUALIFIER]);
}

/** Returns the sender of a report, or `undefined` for any other subject. */
export function parseStatusSubject(space: string, subject: string): StatusSource | undefined {
  const address = parseDataSubject(subject);
  if (
    address?.category !== "epr" ||
    address.space !== space ||
    address.kind !== KIND ||
    address.qualifier !== QUALIFIER
  )
    return undefined;
  const { endpoint, instanceId, epoch } = address;
  return { endpoint, instanceId, epoch };
}

export type ReadReport =
  | { readonly ok: true; readonly report: StatusReport }
  | { readonly ok: false; readonly why: string };

/** Parses a report. Never throws, and never quotes the input in the reason. */
export function readStatusReport(data: Uint8Array, headerNames: Iterable<string>): ReadReport {
  if (hasProvenance(headerNames)) return { ok: false, why: "a copy of a stored message" };
  if (data.byteLength > MAX_STATUS_BYTES) return { ok: false, why: `more than ${MAX_STATUS_BYTES} bytes` };
  const value = parseJson(data);
  if (value === undefined) return { ok: false, why: "not valid JSON" };
  const parsed = StatusReport.safeParse(value);
  if (parsed.success) return { ok: true, report: parsed.data };
  return { ok: false, why: `not a status, at ${parsed.error.issues[0]?.path.join(".") || "its root"}` };
}
