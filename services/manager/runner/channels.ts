/** An agent's channels: the persona's `subscribe`, changed by the joins and leaves since its spawn. */
import type { Session } from "../../../shared/sdk/session/types.ts";
import { channelPattern } from "../../../shared/core/contract/channels.ts";
import { toCotalError } from "../../../shared/core/contract/errors.ts";
import { createMemberships } from "../../../shared/messaging/client/channels/memberships.ts";
import type { RunnerContext } from "./context.ts";
import { type Store, pushBounded } from "./store.ts";

const MAX_CHANGES = 256;
const LEAVE_MS = 5000;

export async function joinChannels(runner: RunnerContext, session: Session, store: Store): Promise<void> {
  const { launch, status } = runner;
  await followPersona(runner, session, store);
  const wanted = new Map([...launch.persona.subscribe.map((name) => [name, true] as const), ...store.state.channels]);
  for (const [channel, isJoined] of wanted) {
    if (!isJoined) continue;
    await session.join(channel, { replay: false }).catch((thrown: unknown) => {
      status.set({ warning: `cannot join #${channel}: ${toCotalError(thrown).message}` });
    });
  }
}

/** An edit of the persona's `subscribe` overrides the agent's own choice for the channels that it adds or removes. */
async function followPersona({ launch, status }: RunnerContext, session: Session, { state }: Store): Promise<void> {
  const { subscribe } = launch.persona;
  const { subscribed = subscribe } = state;
  state.channels = state.channels.filter(([name]) => subscribe.includes(name) === subscribed.includes(name));
  const notLeft: string[] = [];
  for (const channel of subscribed.filter((name) => !subscribe.includes(name))) {
    await createMemberships(session.call, LEAVE_MS)
      .leave(channel)
      .catch((thrown: unknown) => {
        notLeft.push(channel);
        status.set({ warning: `cannot leave #${channel}: ${toCotalError(thrown).message}` });
      });
  }
  state.subscribed = [...subscribe, ...notLeft];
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
