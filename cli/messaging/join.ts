/** Joins channels and reports whether each join is live or durable (§7). */
import type { Joined } from "../../shared/messaging/client/channels/channel-state.ts";
import type { Session } from "../../shared/sdk/session/types.ts";
import { containedIn } from "../../shared/core/contract/channels.ts";
import { CotalError, ErrorCode, Outcome } from "../../shared/core/contract/errors.ts";
import { DEFAULT_CHANNELS } from "../identity/minting.ts";
import type { Output } from "../core/output/output.ts";
import { grantAdvice } from "../../shared/core/contract/grant-advice.ts";

/** #general, or the channels that the credential may read if it may not read #general. */
export function defaultChannels({ me }: Session): readonly string[] {
  const readList = me.allowSubscribe;
  if (readList === undefined || DEFAULT_CHANNELS.every((channel) => containedIn(readList, channel) !== undefined)) {
    return DEFAULT_CHANNELS;
  }
  return readList;
}

export async function joinAll(session: Session, out: Output, channels: readonly string[]): Promise<void> {
  for (const channel of channels) {
    const joined = await joinOne(session, channel);
    const { state, shortfall, frontier } = joined;
    const item = {
      kind: "joined",
      channel: joined.channel,
      state,
      class: joined.class,
      ...(frontier === undefined ? {} : { frontier }),
      ...(shortfall === undefined ? {} : { shortfall }),
    };
    // `shortfall` says why durable delivery is unavailable. The text omits it, since a session event prints it once.
    out.notice(item, `#${joined.channel} ${state}`);
  }
}

/** Joins a channel. If that is not permitted, the error says which channels may be read. */
async function joinOne(session: Session, channel: string): Promise<Joined> {
  try {
    return await session.join(channel);
  } catch (thrown) {
    const readList = session.me.allowSubscribe;
    if (!(thrown instanceof CotalError) || thrown.code !== ErrorCode.PermissionDenied) throw thrown;
    const next =
      readList === undefined
        ? `read another channel with cotal tail --channel NAME, or ${grantAdvice(session.me.principal, "subscribe", channel)}`
        : readListHint(readList);
    throw new CotalError(thrown.code, thrown.message, { outcome: Outcome.NotExecuted, next, cause: thrown });
  }
}

function readListHint(readList: readonly string[]): string {
  const readable = readList.length === 0 ? "no channels" : readList.slice(0, 20).join(", ");
  return `this credential may read ${readable}; ask the operator for access (cotal mint --subscribe, or cotal actor grant)`;
}
