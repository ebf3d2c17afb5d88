/** Metrics and logs of the A2A server. They never include a message or a token. */
import type { Context } from "../../shared/daemon/process/lifecycle.ts";
import { limitedWarning } from "../../shared/daemon/process/rate-limited-log.ts";
import type { CallResult } from "./http/routes.ts";

export type SpaceTelemetry = {
  readonly onResult: (result: CallResult) => void;
  readonly onMcpResult: (result: CallResult) => void;
  readonly onFailure: (thrown: unknown) => void;
  readonly onOpenCalls: (count: number) => void;
  readonly onPublications: (count: number) => void;
};

export type A2aTelemetry = {
  readonly ofSpace: (space: string) => SpaceTelemetry;
  readonly onPortChanged: (from: number, to: number) => void;
};

export function a2aTelemetry({ log, metrics }: Pick<Context<unknown>, "log" | "metrics">): A2aTelemetry {
  const calls = metrics.counter({
    name: "cotal_a2a_calls_total",
    help: "Calls to publications by result: served, unauthenticated, not-admitted, not-found, wrong-method, wrong-origin, rate-limited or failed.",
    labels: ["space", "result"],
  });
  const mcpCalls = metrics.counter({
    name: "cotal_a2a_mcp_calls_total",
    help: "The MCP calls among `cotal_a2a_calls_total`.",
    labels: ["space", "result"],
  });
  const openCalls = metrics.gauge({
    name: "cotal_a2a_open_calls",
    help: "Calls of authenticated callers that have not ended.",
    labels: ["space"],
  });
  const publications = metrics.gauge({
    name: "cotal_a2a_stored_publications",
    help: "Agents, roles and workflows that the space publishes.",
    labels: ["space"],
  });
  const warn = limitedWarning(log, "Cannot handle a call");
  return {
    ofSpace: (space) => {
      // Prometheus sees no increase in a counter that first appears with the value 1.
      calls.inc({ space, result: "failed" }, 0);
      return {
        onResult: (result) => calls.inc({ space, result }),
        onMcpResult: (result) => mcpCalls.inc({ space, result }),
        onFailure: (err) => warn({ space, err }),
        onOpenCalls: (count) => openCalls.set({ space }, count),
        onPublications: (count) => publications.set({ space }, count),
      };
    },
    onPortChanged: (from, to) => log.warn("The saved port is taken; give callers the new URL", { from, to }),
  };
}
