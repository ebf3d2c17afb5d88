/** Contract of the `serving` endpoint, through which the operator administers services. */
import { z } from "zod";
import { PRINCIPAL_TOKEN } from "../../core/contract/grammar.ts";
import { defineBuiltinCluster, read, write } from "../../endpoints/contract/builtin.ts";
import { EndpointName, isEndpointName } from "../../endpoints/contract/wire/names.ts";
import { CallerProfile, Discovery, ServiceName, count, hex } from "./http-shapes.ts";
import { MAX_ACTIVE, MAX_WAIT_MS } from "../rows/records.ts";
import type { CommandName } from "../../endpoints/contract/schema/declare.ts";

const token = z.string().regex(PRINCIPAL_TOKEN);
const caller = z.strictObject({ owner: token, actor: token });
/** How many operations may be pending at once: for the service in `PublishArgs`, for one caller in `PolicyArgs`. */
const activeLimit = z.int().min(1).max(MAX_ACTIVE).optional();
/** Without `expectedRevision`, a change applies to the revision that is current when it arrives. */
const change = { name: ServiceName, expectedRevision: count.optional() };

/** Omitted settings keep their current values, here and in `PolicyArgs`. */
export const PublishArgs = z.strictObject({
  ...change,
  endpoint: z.string().refine((name) => isEndpointName(name) && name.includes("."), "not a reverse-DNS endpoint name"),
  /** A number that names the payload's format. It is passed to the endpoint's handler. */
  codec: count.max(65_535).optional(),
  activeLimit,
  /** How far in the future an operation's deadline may be. */
  maxWaitMs: z.int().min(1).max(MAX_WAIT_MS).optional(),
});
export type PublishArgs = z.infer<typeof PublishArgs>;

export const PolicyArgs = z.strictObject({
  ...change,
  caller,
  publicKey: hex.length(64).optional(),
  /** Whether the caller may send commands. `read` is whether it may read their outcomes. */
  command: z.boolean().optional(),
  read: z.boolean().optional(),
  activeLimit,
});
export type PolicyArgs = z.infer<typeof PolicyArgs>;

export const ServiceInfo = Discovery.extend({
  url: z.string(),
  endpoint: z.string(),
  /** The principal that calls `endpoint`, as `owner.actor`. */
  origin: z.string(),
  /** How many operations have no outcome yet. */
  pending: count,
  /** Inputs are commands, replies and timeouts. `maxInputs` is the service's quota for them. */
  storedInputs: count,
  maxInputs: count,
  /** How long the oldest unprocessed input has waited. */
  backlogMs: count,
});
export type ServiceInfo = z.infer<typeof ServiceInfo>;

export const ServicesAnswer = z.object({ services: z.array(ServiceInfo) });

export const PolicyAnswer = z.object({
  revision: count,
  command: z.boolean(),
  read: z.boolean(),
  activeLimit: count,
  profile: CallerProfile,
  /** A capability that the actor still needs. */
  missingCapability: z.string().optional(),
});
export type PolicyAnswer = z.infer<typeof PolicyAnswer>;

export const Empty = z.strictObject({});

export const SERVING_CLUSTER = defineBuiltinCluster({
  endpoint: EndpointName.Serving,
  urn: "ai.cotal.serving.v1",
  revision: 1,
  commands: [
    write("publish", PublishArgs, ServiceInfo, { callers: ["operator"] }),
    write("retire", z.strictObject(change), ServiceInfo, { callers: ["operator"] }),
    write("policy", PolicyArgs, PolicyAnswer, { callers: ["operator"] }),
    write("expire", z.strictObject({ name: ServiceName, caller, operation: count }), Empty, { callers: ["operator"] }),
    read("services", Empty, ServicesAnswer, { callers: ["operator"] }),
  ],
});
export type ServingCommand = CommandName<typeof SERVING_CLUSTER>;
