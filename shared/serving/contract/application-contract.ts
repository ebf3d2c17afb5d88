/** The commands that an endpoint declares in order to be the application of a Serving binding. */
import { z } from "zod";
import { defineCluster } from "../../endpoints/contract/schema/declare.ts";
import { count, hex } from "./http-shapes.ts";
import { MAX_PAYLOAD_BYTES } from "../rows/records.ts";

export const InvocationArgs = z.strictObject({
  /** 32 hex digits that identify the operation. Every delivery of it has the same key. */
  key: z.string(),
  service: z.string(),
  /** The actor that signed the command, as `owner.actor`. */
  caller: z.string(),
  /** The caller's own ID for the operation. */
  operation: count,
  /** The binding revision that admitted the operation. */
  revision: count,
  /** The number with which the binding names the payload's format. */
  codec: count,
  /** When the service stops waiting, in epoch milliseconds. */
  deadline: count,
  payload: hex.max(MAX_PAYLOAD_BYTES * 2),
});
export type InvocationArgs = z.infer<typeof InvocationArgs>;

export const InvocationReply = z.strictObject({ result: hex });

// These commands need their own capability, so an actor that is granted the endpoint cannot call them directly.
const common = { class: "ephemeral", effect: "write", capability: "ingress", input: InvocationArgs } as const;

export const APPLICATION_CLUSTER = defineCluster({
  urn: "ai.cotal.serving-application.v1",
  revision: 1,
  commands: [
    { name: "serving-invoke", ...common, output: InvocationReply },
    { name: "serving-cancel", ...common, output: z.strictObject({}) },
  ],
});
