/** Fixture for caller tests: a caller and a third-party server on one broker. */
import { randomBytes } from "node:crypto";
import type { NatsConnection } from "@nats-io/transport-node";
import { z } from "zod";
import { watchDenials } from "../../../shared/core/broker/connection/denials.ts";
import { type EndpointClient, createEndpointClient } from "../../../shared/endpoints/client/endpoint-client.ts";
import {
  type RequestTransport,
  type TransportOptions,
  createTransport,
} from "../../../shared/endpoints/client/transport.ts";
import type { RetryClock } from "../../../shared/core/async/retry.ts";
import {
  OPEN_OWNER,
  type Principal,
  generateLifecycleUid,
  principal,
} from "../../../shared/core/contract/principals.ts";
import { compileContract } from "../../../shared/endpoints/contract/schema/contract.ts";
import { defineCluster } from "../../../shared/endpoints/contract/schema/declare.ts";
import { createValidators } from "../../../shared/endpoints/contract/schema/validators.ts";

export const SPACE = "caller";
export const ENDPOINT = "com.acme.clerk";
export const me = { principal: principal(OPEN_OWNER, "caller"), uid: generateLifecycleUid(randomBytes) };

export const CLERK = defineCluster({
  urn: "com.acme.clerk.v1",
  revision: 1,
  commands: [
    {
      name: "look",
      class: "ephemeral",
      effect: "read",
      input: z.looseObject({ at: z.string() }),
      output: z.looseObject({ seen: z.string() }),
    },
    { name: "put", class: "ephemeral", effect: "write", input: z.looseObject({ at: z.string() }) },
    {
      name: "file",
      class: "journal",
      effect: "write",
      admissionCeiling: { maxBytes: 100, maxDepth: 4, maxItems: 10 },
    },
    { name: "nudge", class: "ephemeral", effect: "write", modes: ["self", "owner", "exact"] },
  ],
});
export const contract = compileContract([CLERK], createValidators());

export type TestCaller = { readonly transport: RequestTransport; readonly client: EndpointClient };

export type TestCallerOptions = {
  readonly transport?: Partial<TransportOptions>;
  readonly peer?: (who: Principal) => Promise<{ readonly protocolVersion?: string } | undefined>;
  readonly clock?: Partial<RetryClock>;
};

export function callerOn(nc: NatsConnection, prefix: string, options: TestCallerOptions = {}): TestCaller {
  const transport = createTransport({
    nc,
    space: SPACE,
    caller: me,
    name: "caller",
    inboxPrefix: prefix,
    denials: watchDenials(nc),
    random: randomBytes,
    ...options.transport,
  });
  const client = createEndpointClient({
    transport,
    ...(options.peer === undefined ? {} : { peer: options.peer }),
    ...(options.clock === undefined ? {} : { clock: options.clock }),
  });
  return { transport, client };
}
