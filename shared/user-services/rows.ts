/** What is stored about user-owned services: their owners' proposals, and who may call them (§13.1). */
import { z } from "zod";
import { COMMAND_TOKEN, DIGEST, ID_TOKEN, LIFECYCLE_UID } from "../core/contract/grammar.ts";
import { AuthzMode } from "../endpoints/contract/wire/modes.ts";
import { isEndpointName } from "../endpoints/contract/wire/names.ts";
import { LifecycleRef } from "../identity/rows/runs.ts";

/** The kind of instance authority that a user-owned service runs under. `AUTHORITIES` has its rules. */
export const SERVICE_FAMILY = "service-endpoint";

const endpoint = z.string().refine(isEndpointName, "not an endpoint name");
const ServiceCommand = z.object({
  command: z.string().regex(COMMAND_TOKEN),
  modes: z.array(z.enum(AuthzMode)).exactOptional(),
});

/** A request that one actor may serve one contract. It never changes. Times are in epoch milliseconds. */
export const Proposal = z.object({
  /** Also the token of its approval, and the key of its instance authority. */
  instanceId: z.string().regex(LIFECYCLE_UID),
  endpoint,
  /** Distinguishes the instances of one endpoint. */
  name: z.string().regex(ID_TOKEN),
  host: LifecycleRef,
  clusterDigests: z.array(z.string().regex(DIGEST)),
  commands: z.array(ServiceCommand),
  createdAt: z.int(),
  /** When the proposal expires if its owner has not answered it. */
  deadline: z.int(),
});
export type Proposal = z.infer<typeof Proposal>;

/** `services.<owner>`: that owner's proposals, oldest first. One row lets a compare-and-set enforce `maxPerOwner`. */
export const ProposalsRow = z.object({ proposals: z.array(Proposal) });

/** `servicepolicy.<uid>`: the commands that owners of services let one lifecycle call. */
export const CallerPolicyRow = z.object({
  grantee: LifecycleRef,
  grants: z.array(ServiceCommand.extend({ endpoint, owner: z.string() })),
});
export type CallerPolicyRow = z.infer<typeof CallerPolicyRow>;
