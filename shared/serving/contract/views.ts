/** Converts Serving's stored records to the JSON that HTTP callers see. */
import type { Diagnostic, Discovery, Disposition, OperationStatus, Receipt } from "./http-shapes.ts";
import {
  type Binding,
  type Configuration,
  DEFINITION,
  type Operation,
  type Phase,
  type Rejection,
} from "../rows/records.ts";
import { refuse } from "./refusals.ts";

/** A record and its position in the stream. */
export type Stored<T> = { readonly value: T; readonly revision: number };

const OUTCOMES: Readonly<Record<Phase, Pick<Diagnostic, "code" | "outcome">>> = {
  pending: { code: "serving.operation_admitted", outcome: "pending" },
  completed: { code: "serving.reply_recorded", outcome: "completed" },
  cancelled: { code: "serving.wait_cancelled", outcome: "cancelled" },
  timed_out: { code: "serving.wait_timed_out", outcome: "closed_unknown" },
  failed: { code: "serving.reply_too_large", outcome: "failed" },
};

export function discoveryOf(name: string, { realm, ingress, service }: Configuration, binding: Binding): Discovery {
  return { name, realm, ingress, service, definition: DEFINITION, ...binding };
}

/** Throws `expired` if the outcome is no longer available. */
export function statusOf(
  { realm, ingress, service }: Configuration,
  principal: number,
  { value, revision }: Stored<Operation>,
): OperationStatus {
  const { phase } = value;
  if (phase === "expired") throw refuse("expired");
  return {
    principal,
    ...value,
    phase,
    result: phase === "completed" ? value.result : undefined,
    destination: value.replyBytes === undefined ? "unconfirmed" : "replied",
    diagnostic: {
      evidence: "domain_status",
      actions: phase === "pending" ? ["inspect", "cancel_wait"] : ["inspect"],
      ...OUTCOMES[phase],
    },
    resource: { realm, ingress, service, revision },
  };
}

/** Reports on the command at stream position `input`. Without a `status`, it is only known to be stored. */
export function receiptOf(input: number, status?: OperationStatus): Receipt {
  if (status === undefined) return { stage: "ingress_accepted", input };
  return { stage: status.phase === "completed" ? "completed" : "service_admitted", input, status };
}

export const hasEnded = (status: OperationStatus | undefined): boolean =>
  status !== undefined && status.phase !== "pending";

/** Describes why the processor rejected a stored command. */
export function dispositionOf(
  { realm, ingress, service }: Configuration,
  { value, revision }: Stored<Rejection>,
): Disposition {
  const { reason, input, family, subject, generation, commitment, cause, witness } = value;
  return {
    record: {
      reason,
      input: String(input),
      family,
      subject: subject?.toString(),
      generation: generation?.toString(),
      commitment,
      cause: cause === "" ? undefined : cause,
    },
    diagnostic: {
      code: `serving.${reason}`,
      outcome: "input_rejected",
      evidence: "domain_status",
      actions: ["inspect"],
      witness: witness.kind === "none" ? undefined : witness,
    },
    resource: { realm, ingress, service, revision },
  };
}
