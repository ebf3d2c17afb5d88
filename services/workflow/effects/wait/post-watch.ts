/** Translates the event of a `wait` into the posts to watch. */
import { concreteChannel } from "../../../../shared/core/contract/channels.ts";
import { spaceNames } from "../../../../shared/core/contract/names.ts";
import { spaceSubjects } from "../../../../shared/core/contract/subjects.ts";
import type { WaitEvent } from "../../../../shared/workflows/language/types.ts";
import type { Watch } from "../../../../shared/workflows/rows/runs.ts";
import type { ChannelAccess } from "../../runs/admission.ts";
import type { EffectContext } from "../effect.ts";
import { channelDenied } from "../post.ts";

/** Selects the posts after the sequence `after`. Throws if the event names a channel that the run may not read. */
export function watchFor(run: EffectContext, event: WaitEvent, after: number, access: ChannelAccess): Watch {
  const { space, identity } = run.admission;
  const subjects = spaceSubjects(space);
  const stream = spaceNames(space).chat;
  // An empty `post` selects every valid channel post.
  const anyPost = { stream, after, post: {} };

  if ("agent" in event) {
    const inAnyChannel = subjects.chatGrant({ owner: identity.owner, actor: event.agent }, ">");
    return { ...anyPost, filter: inAnyChannel };
  }
  const channel = concreteChannel(event.channel);
  if (!access.mayRead(channel)) throw channelDenied("read", channel);
  const filter = subjects.chatRead(channel);
  if (event.event === "idle") return { ...anyPost, filter };
  return { stream, after, filter, post: { from: addressOf(event.from, identity.owner), contains: event.matches } };
}

/** Anyone can choose a display name, so a bare name means an actor of the run's own owner. */
function addressOf(name: string | undefined, owner: string): string | undefined {
  return name === undefined || name.includes(".") ? name : `${owner}.${name}`;
}
