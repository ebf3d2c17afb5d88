/**
 * Probes whether the delivery service or a manager is responding in a space (§6.1).
 *
 * The reply subject extends the request subject with a fresh nonce. The broker's no-responders reply means `unbound`
 * (not running); any other failure means `unknown`.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { receiveReplies } from "../../../core/broker/connection/inbox.ts";
import { badRequest } from "../../../core/contract/errors.ts";
import { type Principal, type RandomBytes, generateNonce } from "../../../core/contract/principals.ts";
import { type ProbedService, isProbedService, spaceSubjects } from "../../../core/contract/subjects.ts";
import { type LivenessGrade, type ProbeOutcome, gradeLiveness } from "../../contract/liveness.ts";
import type { DenialWatch } from "../../../core/broker/connection/denials.ts";
import { BrokerStatus, statusOf } from "../../../core/broker/headers.ts";

export type ProbeOptions = {
  readonly nc: NatsConnection;
  readonly space: string;
  readonly me: Principal;
  readonly denials: DenialWatch;
  readonly random: RandomBytes;
  readonly timeoutMs: number;
};

export async function probeService(options: ProbeOptions, service: ProbedService): Promise<LivenessGrade> {
  if (!isProbedService(service)) throw badRequest("unknown service", "use manager or delivery");
  return gradeLiveness(service, await sendProbe(options, service));
}

async function sendProbe(
  { nc, space, me, denials, random, timeoutMs }: ProbeOptions,
  service: ProbedService,
): Promise<ProbeOutcome> {
  const subjects = spaceSubjects(space);
  const reply = subjects.liveReply(service, me, generateNonce(random));
  let outcome: ProbeOutcome = { kind: "failed" };
  await receiveReplies(nc, { subject: subjects.live(service, me), reply, timeoutMs, denials }, (message) => {
    outcome =
      statusOf(message) === BrokerStatus.NoResponders
        ? { kind: "no-responders" }
        : { kind: "reply", payload: message.data };
    return true;
  });
  return outcome;
}
