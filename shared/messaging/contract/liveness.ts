/** Liveness probes ask whether a service (a "plane") is running (§6.1). */
import { z } from "zod";
import { parseJson } from "../../core/contract/json.ts";
import { ProbedService } from "../../core/contract/subjects.ts";

/**
 * `bound`: the service is serving. `unbound`: it is not. `stale`: the instance that answered has lost its lease to
 * another. `unknown`: the probe got no valid answer.
 */
export const ResponderState = z.enum(["bound", "unbound", "stale", "unknown"]);
export type ResponderState = z.infer<typeof ResponderState>;

export const LivenessAnswer = z.looseObject({
  plane: z.enum([ProbedService.Manager, ProbedService.Delivery]),
  responder: ResponderState,
  instance: z.string().min(1).optional(),
});
export type LivenessAnswer = z.infer<typeof LivenessAnswer>;

/** The result of `session.liveness`. `instance` identifies the instance that answered. */
export type LivenessGrade = { readonly responder: ResponderState; readonly instance?: string };

/** The result of a probe. Without a reply, only the broker's no-responders status counts as `unbound`. */
export type ProbeOutcome =
  | { readonly kind: "reply"; readonly payload: Uint8Array }
  | { readonly kind: "no-responders" }
  | { readonly kind: "failed" };

export function gradeLiveness(service: ProbedService, outcome: ProbeOutcome): LivenessGrade {
  if (outcome.kind === "no-responders") return { responder: "unbound" };
  if (outcome.kind === "failed") return { responder: "unknown" };
  const answer = LivenessAnswer.safeParse(parseJson(outcome.payload));
  if (!answer.success || answer.data.plane !== service) return { responder: "unknown" };
  const { responder, instance } = answer.data;
  return instance === undefined ? { responder } : { responder, instance };
}
