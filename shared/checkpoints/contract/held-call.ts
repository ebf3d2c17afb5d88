/**
 * What the approval of a managed agent's tool call has in its `details`. The approval's own fields are a closed set,
 * which installed clients check.
 */
import { z } from "zod";
import { EndpointName } from "../../endpoints/contract/wire/names.ts";
import type { ApprovalRequest } from "./shapes.ts";
import { Requester } from "../../requests/contract/requester.ts";

/** A tool call that waits for an approval. Secrets that Cotal recognises are redacted. */
export type HeldCall = {
  /** The MCP server or the service, if the tool belongs to one. */
  readonly server?: string | undefined;
  readonly tool?: string | undefined;
  /** Those of such a tool. Very large ones are only in the approval's `prompt`. */
  readonly arguments?: unknown;
  /** Whom the agent works for. */
  readonly requester?: Requester | undefined;
  /** Set if the agent is the requester's own, so that the requester may approve. */
  readonly isOwnAgent?: boolean | undefined;
  /** The id of the request that the agent works on. */
  readonly request?: string | undefined;
  /** The start of that request's text, which another agent may have written. */
  readonly requestText?: string | undefined;
  /** When that request expires, which withdraws the approval. A child gets longer if its parent is answered first. */
  readonly requestExpiresAt?: number | undefined;
  /** The persona's `approvers`. */
  readonly approvers?: readonly string[] | undefined;
};

const Details: z.ZodType<HeldCall> = z
  .object({
    server: z.string(),
    tool: z.string(),
    arguments: z.unknown(),
    requester: Requester,
    isOwnAgent: z.boolean(),
    request: z.string(),
    requestText: z.string(),
    requestExpiresAt: z.number(),
    approvers: z.array(z.string()),
  })
  .partial();

/** Any endpoint can write `details`, so only the manager's count. */
export const heldCallOf = (endpoint: string, { details }: ApprovalRequest): HeldCall | undefined =>
  endpoint === EndpointName.Manager ? Details.safeParse(details).data : undefined;
