/**
 * The row `uid.<lifecycleUid>` reserves a lifecycle UID so that it is never reused (§13.1). It is a `UidRow` for an
 * ordinary actor, or a `NativeServiceUid` (a service reservation) for an actor that only serves one endpoint instance.
 *
 * Invariants
 * 1. Both schemas are strict, and only a service reservation has `kind`. Each row also stores the UID of its key.
 * 2. A service reservation's actor name is a hash of what it serves (its `assignment`), so it cannot be chosen.
 *
 * Nothing creates service reservations yet. Code that expects an ordinary lifecycle must reject them.
 */
import { z } from "zod";
import { canonicalDigest, digestHex } from "../../core/contract/canonical.ts";
import {
  ACCOUNT_NKEY,
  DIGEST,
  ID_TOKEN,
  LIFECYCLE_UID,
  PRINCIPAL_TOKEN,
  SPACE_TOKEN,
} from "../../core/contract/grammar.ts";
import { isEndpointName } from "../../endpoints/contract/wire/names.ts";
import { UidRow } from "./ledger.ts";

const uid = z.string().regex(LIFECYCLE_UID);
const token = z.string().regex(PRINCIPAL_TOKEN);

export type ServiceAssignment = {
  readonly accountPublicKey: string;
  readonly space: string;
  readonly owner: string;
  readonly endpoint: string;
  readonly instanceId: string;
};

/** Maximum length of a 256-bit number in base 36. */
const ACTOR_DIGITS = 50;

/** `svc_` followed by the assignment's SHA-256 in zero-padded base 36 (§13.1). */
export function serviceActor(assignment: ServiceAssignment): string {
  const { accountPublicKey, space, owner, endpoint, instanceId } = assignment;
  const digest = digestHex(canonicalDigest([1, accountPublicKey, space, owner, endpoint, instanceId, "serve"]));
  return `svc_${BigInt(`0x${digest}`).toString(36).padStart(ACTOR_DIGITS, "0")}`;
}

export const NativeServiceUid = z
  .strictObject({
    v: z.literal(1),
    kind: z.literal("native-service-uid"),
    native: z.strictObject({
      accountPublicKey: z.string().regex(ACCOUNT_NKEY),
      space: z.string().regex(SPACE_TOKEN),
      lifecycleUid: uid,
    }),
    assignment: z.strictObject({
      owner: token,
      actor: token,
      endpoint: z.string().refine(isEndpointName),
      instanceId: uid,
      duty: z.literal("serve"),
    }),
    creation: z.strictObject({
      operationId: z.string().regex(ID_TOKEN),
      requestDigest: z.string().regex(DIGEST),
    }),
  })
  .refine(
    ({ native, assignment }) => assignment.actor === serviceActor({ ...native, ...assignment }),
    "the actor does not match its assignment",
  );
export type NativeServiceUid = z.infer<typeof NativeServiceUid>;

export const ReservationRow = z.union([UidRow, NativeServiceUid]);
export type ReservationRow = z.infer<typeof ReservationRow>;

export function isServiceReservation(row: ReservationRow): row is NativeServiceUid {
  return "kind" in row;
}

/** The reserved UID, which must match the row's key. */
export const reservedUid = (row: ReservationRow): string =>
  isServiceReservation(row) ? row.native.lifecycleUid : row.lifecycleUid;
