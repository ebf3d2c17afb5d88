/**
 * Implements `session.dm`, which refuses a recipient that has no inbox.
 *
 * Invariants
 * 1. A refused message is not stored.
 * 2. Messages that wait for the same lookup keep their order.
 * 3. A reply is not checked. Its address comes from a message, whose sender may have no inbox and still read the result
 *    of its request.
 */
import { type Principal, dotForm } from "../../../core/contract/principals.ts";
import type { Sent, Session } from "../../../sdk/session/types.ts";
import type { Audience } from "../../contract/recipients-shapes.ts";
import type { AudienceCache } from "./audience.ts";
import type { Composer, Outgoing } from "./compose.ts";
import { assertHasInbox } from "./recipient.ts";

type DirectDeps = {
  readonly mode: Session["me"]["mode"];
  readonly compose: Composer;
  readonly audiences: AudienceCache;
  readonly resolve: (who: string) => Promise<Principal>;
  /** Looks the audience up itself, unless it is given. */
  readonly publish: (outgoing: Outgoing, audience?: Audience) => Promise<Sent>;
};

export type DirectSender = {
  readonly dm: Session["dm"];
  /** How many messages are waiting for a lookup of their recipient. */
  readonly waiting: () => number;
};

export function createDirectSender({ mode, compose, audiences, resolve, publish }: DirectDeps): DirectSender {
  const lookups = new Map<string, Promise<Audience>>();
  let waiting = 0;

  const audienceOf = (to: string, isReply: boolean): Audience | Promise<Audience> | undefined => {
    if (isReply || lookups.has(to)) return lookups.get(to);
    const audience = audiences.beforeDm(to);
    if (!(audience instanceof Promise)) return audience;
    lookups.set(to, audience);
    void audience.then(() => lookups.delete(to));
    return audience;
  };

  return {
    waiting: () => waiting,
    dm: async (who, content, options) => {
      waiting += 1;
      try {
        const recipient = await resolve(who);
        const outgoing = compose.dm(recipient, content, options);
        const [to, isReply] = [dotForm(recipient), options?.replyTo !== undefined];
        const audience = await audienceOf(to, isReply);
        if (audience !== undefined && !isReply) assertHasInbox(to, audience, mode);
        return publish(outgoing, audience);
      } finally {
        waiting -= 1;
      }
    },
  };
}
