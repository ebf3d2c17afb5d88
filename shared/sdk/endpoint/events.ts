/** Publishes a hosted endpoint's events on its serving connection, whose credential fixes the instance and epoch. */
import { randomUUID } from "node:crypto";
import type { NatsConnection } from "@nats-io/transport-node";
import type { z } from "zod";
import { createWriter } from "../../core/broker/storage/write.ts";
import { retryTransient } from "../../endpoints/client/transient.ts";
import { MAX_RECORD_BYTES, type CallingInstance } from "../../endpoints/contract/records.ts";
import { badRequest } from "../../core/contract/errors.ts";
import { encodeJson, parseJson } from "../../core/contract/json.ts";
import { spaceNames } from "../../core/contract/names.ts";
import type { ClusterDeclaration } from "../../endpoints/contract/schema/declare.ts";
import {
  DEFAULT_DEADLINE_MS,
  ENVELOPE_VERSION,
  type EndpointEvent,
  type TraceContext,
  traceOf,
} from "../../endpoints/contract/wire/envelope.ts";
import { dataSubject } from "../../endpoints/contract/wire/data-subjects.ts";
import { declaredEventTopic } from "../../endpoints/contract/events.ts";
import { assertStorable } from "../../endpoints/contract/storable.ts";
import { declaringCluster, parseDeclared } from "./declared.ts";

/** Publishes an event that is listed in a cluster's `events`, and resolves with its sequence once it is stored. */
export type Emit = <Schema extends z.ZodType>(
  event: { readonly name: string; readonly schema: Schema },
  data: z.input<Schema>,
  /** Pass the handler's context, if a request caused the event. */
  trace?: TraceContext,
) => Promise<number>;

type Publisher = {
  readonly space: string;
  readonly instance: CallingInstance;
  readonly clusters: readonly ClusterDeclaration[];
  /** The connection changes whenever the credential is renewed. */
  readonly nc: () => NatsConnection;
  readonly stopping: AbortSignal;
};

export function createEmit({ space, instance, clusters, nc, stopping }: Publisher): Emit {
  return async (event, value, trace) => {
    const topic = declaredEventTopic(declaringCluster(clusters, "events", event).urn, event.name);
    const data = await parseDeclared(event.schema, value, event.name);
    const correlation = traceOf(trace);
    const body = encodeJson({ v: ENVELOPE_VERSION, topic, ts: Date.now(), data, correlation } satisfies EndpointEvent);
    if (body.length > MAX_RECORD_BYTES) throw badRequest(`the event exceeds the limit of ${MAX_RECORD_BYTES} bytes`);
    assertStorable(parseJson(body));
    // `epe` is the subject family and stream of endpoint events.
    const subject = dataSubject(space, { category: "epe", ...instance, topic });
    // The message id makes a retry safe.
    const options = { msgId: randomUUID() };
    const append = () => createWriter({ nc: nc() }).append(spaceNames(space).epe, subject, body, options);
    return (await retryTransient(append, stopping, DEFAULT_DEADLINE_MS)).seq;
  };
}
