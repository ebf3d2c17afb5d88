/** Metrics and logs for chat sessions. Their events contain no secrets. */
import type { Context } from "../../../shared/daemon/process/lifecycle.ts";
import type { SweepEvent } from "../authority/chat/sweep.ts";
import type { LogLimiter } from "../../../shared/daemon/process/rate-limited-log.ts";
import type { ChatSessionPath } from "../../../shared/identity/contract/chat-sessions.ts";

export type ChatTelemetry = {
  readonly onChat: (event: ChatEvent) => void;
  readonly onSweep: (event: SweepEvent) => void;
};

export function chatTelemetry(
  { metrics, log }: Pick<Context<unknown>, "metrics" | "log">,
  limitLog: LogLimiter,
): (space: string) => ChatTelemetry {
  const requests = metrics.counter({
    name: `${metrics.prefix}chat_requests_total`,
    help: "Chat session requests, by route and result.",
    labels: ["space", "command", "result"],
  });
  const swept = metrics.counter({
    name: `${metrics.prefix}chat_sweeps_total`,
    help: "Steps of the background cleanup of ended chat sessions, by result.",
    labels: ["space", "result"],
  });
  return (space) => ({
    onChat: ({ route, result, principal, cause }) => {
      requests.inc({ space, command: route, result });
      const fields = { space, route, result, principal };
      if (cause === undefined) log.debug("Served a chat session request", fields);
      else limitLog((dropped) => log.warn("Chat session request failed", { ...fields, err: cause, ...dropped }));
    },
    onSweep: (event) => {
      swept.inc({ space, result: event.kind });
      const { kind, ...rest } = event;
      const fields = { space, kind, ...("cause" in rest ? { err: rest.cause } : rest) };
      if (kind === "failed" || kind === "pass-failed" || kind === "unreadable") {
        limitLog((dropped) => log.warn("Chat session sweep failed", { ...fields, ...dropped }));
      } else log.debug("Swept a chat session", fields);
    },
  });
}

/** `result` is `ok` or one of a fixed set of rejection reasons. `proof-*` reasons concern the ID token. */
export type ChatEvent = {
  readonly route: ChatSessionPath;
  readonly result: string;
  readonly principal?: string;
  readonly milliseconds: number;
  readonly cause?: unknown;
};
