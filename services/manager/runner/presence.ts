/**
 * Shows the agent's state in its presence. A condition says why the agent is waiting, such as `rate_limit`. Every peer can read
 * presence, so it has the condition's code but not the model provider's error message.
 */
import type { PresenceChange } from "../../../shared/messaging/client/presence/presence.ts";
import type { TurnContext } from "./turns/context.ts";
import type { Scheduler } from "./turns/scheduler.ts";

/** Each change is a write for the broker, and a message to every watcher. So a turn that is shorter than this does not show. */
const WORKING_DELAY_MS = 250;

export function publishPresence({ session, status, stopping, launch }: TurnContext, scheduler: Scheduler): void {
  let shown: PresenceChange["status"];
  let timer: NodeJS.Timeout | undefined;
  const cancelDelay = (): void => {
    clearTimeout(timer);
    timer = undefined;
  };
  const publish = (): void => {
    cancelDelay();
    const { state, permissions } = status.get();
    const awaited = permissions.length > 0 ? "approval" : "input";
    const code = state === "waiting" ? awaited : scheduler.condition;
    shown = state === "idle" || state === "working" ? state : "waiting";
    session.setPresence({
      environment: launch.environment ?? null,
      status: shown,
      condition: code === undefined ? null : { code },
      ...(state === "idle" ? { activity: null } : {}),
    });
  };
  stopping.addEventListener("abort", cancelDelay);
  status.watch(({ state }) => {
    if (state === "working" && shown === "idle") timer ??= setTimeout(publish, WORKING_DELAY_MS);
    else publish();
  }, stopping);
}
