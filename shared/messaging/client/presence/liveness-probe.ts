/**
 * Probes whether a plane (the delivery service or a manager) is responding in a space (§6.1).
 *
 * The reply subject extends the request subject with a fresh nonce. The broker's no-responders reply means `unbound`
 * (not running); any other failure means `unknown`.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { badRequest } from "../../../core/contract/errors.ts";
import { type Principal, type RandomBytes, generateNonce } from "../../../core/contract/principals.ts";
import { type Plane, isPlane, spaceSubjects } from "../../../core/contract/subjects.ts";
import { type LivenessGrade, type ProbeOutcome, gradeLiveness } from "../../contract/liveness.ts";
import type { DenialWatch } from "../../../core/broker/connection/denials.ts";
import { statusOf } from "../../../core/broker/headers.ts";

export type ProbeOptions = {
  readonly nc: NatsConnection;
  readonly space: string;
  readonly me: Principal;
  readonly denials: DenialWatch;
  readonly random: RandomBytes;
  readonly timeoutMs: number;
};

export async function probePlane(options: ProbeOptions, plane: Plane): Promise<LivenessGrade> {
  if (!isPlane(plane)) throw badRequest("unknown plane", "use manager or delivery");
  return gradeLiveness(plane, await sendProbe(options, plane));
}

function sendProbe({ nc, space, me, denials, random, timeoutMs }: ProbeOptions, plane: Plane): Promise<ProbeOutcome> {
  const subjects = spaceSubjects(space);
  const request = subjects.live(plane, me);
  const reply = subjects.liveReply(plane, me, generateNonce(random));
  return new Promise((resolve) => {
    const settle = (outcome: ProbeOutcome): void => {
      clearTimeout(timer);
      unwatch();
      subscription.unsubscribe();
      resolve(outcome);
    };
    const failed = (): void => settle({ kind: "failed" });
    const subscription = nc.subscribe(reply, {
      callback: (error, message) => {
        if (error !== null) return failed();
        settle(statusOf(message) === 503 ? { kind: "no-responders" } : { kind: "reply", payload: message.data });
      },
    });
    const unwatch = denials.watch("publish", request, failed);
    const timer = setTimeout(failed, timeoutMs);
    try {
      nc.publish(request, undefined, { reply });
    } catch {
      failed();
    }
  });
}
