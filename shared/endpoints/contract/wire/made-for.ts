/**
 * The envelope field `madeFor`, and the requester that it leads to. See docs/teams/requester.md.
 *
 * A caller can write anything into an envelope, so the field only names work. The delivery service confirms that the
 * caller does that work, and says whom it is for.
 */
import { z } from "zod";
import { ID_TOKEN, LIFECYCLE_UID, OWNER_TOKEN, PRINCIPAL_TOKEN } from "../../../core/contract/grammar.ts";

const Name = z.string().max(256);
const Id = z.string().regex(ID_TOKEN);

export const Requester = z.object({ id: Name, name: Name.optional(), thread: Name.optional() });

/** The sender of the first request of a tree. The delivery service sets it, and every child inherits it. */
export type Requester = {
  /** As `owner.actor`. */
  readonly id: string;
  /** Set for a person whom a publication has admitted: how their identity provider or their front end names them. */
  readonly name?: string | undefined;
  /** That sender's thread. A request without one has its own id here, as its follow-ups do. */
  readonly thread?: string | undefined;
};

/** A caller, as its request's subject names it. */
export const CallerRef = z.object({
  owner: z.string().regex(OWNER_TOKEN),
  actor: z.string().regex(PRINCIPAL_TOKEN),
  uid: z.string().regex(LIFECYCLE_UID),
});
export type CallerRef = z.infer<typeof CallerRef>;

export const MadeFor = z.discriminatedUnion("kind", [
  /** Whoever knows the id of a request's message can add children to the request, so a service gets only its digest. */
  z.object({ kind: z.literal("request"), sender: Name, id: Id, messageDigest: Id }),
  /** `requester` is only sent to the manager. See `services/manager/routing/turn-requester.ts`. */
  z.object({ kind: z.literal("run"), runId: Id, requester: Requester.optional() }),
  /** The manager's action `turn` or `ask` that `submitter` has submitted with this id. */
  z.object({ kind: z.literal("turn"), submitter: CallerRef, id: Id }),
  /** The caller is the requester, and only names its own thread. */
  z.object({ kind: z.literal("thread"), thread: Name }),
]);
/** Names the work for which a call is made. Pass on the `madeFor` of a request or a turn unchanged. */
export type MadeFor = z.infer<typeof MadeFor>;

export type MadeForOption = {
  /** The work for which you call, so that the handler gets its requester. Without it, you are the requester. */
  readonly madeFor?: MadeFor | undefined;
};
