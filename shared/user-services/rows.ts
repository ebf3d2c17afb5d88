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

const ServiceGrant = ServiceCommand.extend({
  endpoint,
  owner: z.string(),
  /** Whether the grantee's runs and agents may call it too. Releases up to 0.6.0 neither read nor keep this field. */
  passOn: z.boolean().optional(),
  /** Set if an upgrade turned `passOn` off for a grant that 0.6.0 passed on, and the owner has not chosen since. */
  isAssumed: z.boolean().optional(),
});
export type ServiceGrant = z.infer<typeof ServiceGrant>;

/** A grant without the field was last written by 0.6.0, which passed every grant on. The provisioner marks older ones. */
export const isPassedOn = ({ passOn }: Pick<ServiceGrant, "passOn">): boolean => passOn ?? true;
export const needsChoice = ({ passOn, isAssumed }: ServiceGrant): boolean => passOn === undefined || isAssumed === true;

/** `servicepolicy.<uid>`: the commands that owners of services let one lifecycle call. */
export const CallerPolicyRow = z.object({
  grantee: LifecycleRef,
  grants: z.array(ServiceGrant),
});
export type CallerPolicyRow = z.infer<typeof CallerPolicyRow>;
