/** An agent's channels: the persona's `subscribe`, changed by the joins and leaves since its spawn. */
import type { Session } from "../../../shared/sdk/session/types.ts";
import { channelPattern } from "../../../shared/core/contract/channels.ts";
import { toCotalError } from "../../../shared/core/contract/errors.ts";
import type { RunnerContext } from "./context.ts";
import { type Store, pushBounded } from "./store.ts";

const MAX_CHANGES = 256;

export async function joinChannels({ launch, status }: RunnerContext, session: Session, store: Store): Promise<void> {
  const wanted = new Map([...launch.persona.subscribe.map((name) => [name, true] as const), ...store.state.channels]);
  for (const [channel, isJoined] of wanted) {
    if (!isJoined) continue;
    await session.join(channel, { replay: false }).catch((thrown: unknown) => {
      status.set({ warning: `cannot join #${channel}: ${toCotalError(thrown).message}` });
    });
  }
}

/** Returns a session whose joins and leaves last beyond a restart. */
export function rememberChannels(session: Session, { state, save }: Store): Session {
  const record = <T>(channel: string, isJoined: boolean, result: T): T => {
    state.channels = state.channels.filter(([name]) => name !== channelPattern(channel));
    pushBounded(state.channels, [channelPattern(channel), isJoined], MAX_CHANGES);
    save();
    return result;
  };
  return {
    ...session,
    join: async (channel, options) => record(channel, true, await session.join(channel, options)),
    leave: async (channel) => record(channel, false, await session.leave(channel)),
  };
}
