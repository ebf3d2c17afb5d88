/** Whom a request is for. See docs/teams/requester.md. */
import { z } from "zod";

export const Requester = z.object({
  id: z.string().max(256),
  name: z.string().max(256).optional(),
  thread: z.string().max(256).optional(),
});

/** The sender of the first request of a tree. The delivery service sets it, and every child inherits it. */
export type Requester = {
  /** As `owner.actor`. */
  readonly id: string;
  /** Set for a person whom a publication has admitted: how their identity provider or their front end names them. */
  readonly name?: string | undefined;
  /** That sender's thread. A request without one has its own id here, as its follow-ups do. */
  readonly thread?: string | undefined;
};

/** Names the requester in the `_meta` of an MCP call, and in the metadata of an A2A message. */
export const REQUESTER_KEY = "ai.cotal.requester";
