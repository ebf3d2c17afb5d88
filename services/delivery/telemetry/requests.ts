/** Metrics and logs for requests. They never include a request's content or thread. */
import type { Context } from "../../../shared/daemon/process/lifecycle.ts";
import type { RequestTelemetry } from "../requests/context.ts";
import { roleTelemetry } from "./roles.ts";

export function requestTelemetry({
  log,
  metrics,
}: Pick<Context<unknown>, "log" | "metrics">): (space: string) => RequestTelemetry {
  const ended = metrics.counter({
    name: `${metrics.prefix}agent_requests_ended_total`,
    help: "Requests to agents and roles that have ended, by state.",
    labels: ["space", "state"],
  });
  const limited = metrics.counter({
    name: `${metrics.prefix}agent_requests_limited_total`,
    help: "Requests that a limit refused. The reasons depth, children and descendants are limits on a tree, and suggest that agents ask each other in a loop. The reason open-requests is a role's limit for one caller.",
    labels: ["space", "reason"],
  });
  const open = metrics.gauge({
    name: `${metrics.prefix}agent_requests_open`,
    help: "Requests to agents and roles that have not ended. Every process reports those of the whole space.",
    labels: ["space"],
  });
  const oldest = metrics.gauge({
    name: `${metrics.prefix}agent_request_oldest_seconds`,
    help: "Age of the oldest request that has not ended, or 0.",
    labels: ["space"],
  });
  const conversations = metrics.gauge({
    name: `${metrics.prefix}conversations_used_ratio`,
    help: "Size of the stored conversations of model agents, divided by their limit. At 1, those agents can start no new work.",
    labels: ["space"],
  });
  const rolesOf = roleTelemetry(metrics);
  return (space) => {
    const roles = rolesOf(space);
    return {
      ...roles,
      onEnded: (request) => {
        if (request.end !== undefined) ended.inc({ space, state: request.end.state });
        roles.onEnded(request);
      },
      onLimit: (limit) => limited.inc({ space, reason: limit }),
      onCallerLimit: () => limited.inc({ space, reason: "open-requests" }),
      onSwept: (count, oldestAgeMs) => {
        open.set({ space }, count);
        oldest.set({ space }, oldestAgeMs / 1000);
      },
      onConversations: ({ bytes, maxBytes }) => conversations.set({ space }, bytes / maxBytes),
      onError: (error) => log.warn("Cannot check the open requests; trying again", { space, error }),
    };
  };
}
