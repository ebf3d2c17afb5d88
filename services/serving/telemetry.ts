/** Metrics and logs of the serving gateway. They never include a payload, a signature or an application's error text. */
import type { Context } from "../../shared/daemon/process/lifecycle.ts";
import { limitedWarning } from "../../shared/daemon/process/rate-limited-log.ts";
import { toCotalError } from "../../shared/core/contract/errors.ts";
import type { ServiceInfo } from "../../shared/serving/contract/commands.ts";
import type { TlsEvent } from "../../shared/daemon/http/tls.ts";

type Sinks = Pick<Context<unknown>, "log" | "metrics">;

export type GatewayTelemetry = {
  readonly responded: (result: string) => void;
  readonly requestFailed: (error: unknown) => void;
  readonly portChanged: (from: number, to: number) => void;
  readonly onTls: (event: TlsEvent) => void;
};

/** For a service's processor: the loop that handles its inputs and calls its application (endpoint). */
export type ProcessorTelemetry = {
  readonly handled: (command: string, result: string) => void;
  readonly callFailed: (error: unknown) => void;
  readonly processorFailed: (error: unknown, name?: string) => void;
  readonly measured: (services: readonly ServiceInfo[]) => void;
};

export function gatewayTelemetry({ log, metrics }: Sinks): GatewayTelemetry {
  const responses = metrics.counter({
    name: "cotal_serving_responses_total",
    help: "HTTP responses. The result is the receipt's `stage`, or the `reason` of a refusal.",
    labels: ["result"],
  });
  const warn = limitedWarning(log, "A request failed");
  return {
    responded: (result) => responses.inc({ result }),
    requestFailed: (err) => warn({ err }),
    portChanged: (from, to) => log.warn("The saved port is taken; update the URL in caller profiles", { from, to }),
    onTls: (event) => {
      if (event.kind === "reload-failed")
        log.error("Cannot use the new certificate; keeping the previous one", { err: event.cause });
      if (event.kind === "exposed") log.warn("The certificate's key is not private", { warning: event.warning });
      if (event.kind === "expiry") log.info("Using a certificate", { expires: new Date(event.at).toISOString() });
    },
  };
}

export function processorTelemetry({ log, metrics }: Sinks): (space: string) => ProcessorTelemetry {
  const inputs = metrics.counter({
    name: "cotal_serving_inputs_total",
    help: "Stored inputs (commands, replies and timeouts) that were processed. The result is `ok` or the reason for rejection.",
    labels: ["space", "command", "result"],
  });
  const failedCalls = metrics.counter({
    name: "cotal_serving_failed_calls_total",
    help: "Calls to an application that brought no reply. They are repeated until the operation's deadline.",
    labels: ["space", "code"],
  });
  const storage = metrics.gauge({
    name: "cotal_serving_storage_ratio",
    help: "The fraction of its storage quota that the fullest service uses.",
    labels: ["space"],
  });
  const backlog = metrics.gauge({
    name: "cotal_serving_backlog_seconds",
    help: "How long the oldest unprocessed input has waited.",
    labels: ["space"],
  });
  const warnCall = limitedWarning(log, "An application did not reply");
  const warnProcessor = limitedWarning(log, "Cannot process a service's inputs; retrying");
  return (space) => ({
    handled: (command, result) => inputs.inc({ space, command, result }),
    callFailed: (error) => {
      const { code } = toCotalError(error);
      failedCalls.inc({ space, code });
      warnCall({ space, code });
    },
    processorFailed: (err, name) => warnProcessor({ space, name, err }),
    measured: (services) => {
      storage.set({ space }, Math.max(0, ...services.map(({ storedInputs, maxInputs }) => storedInputs / maxInputs)));
      backlog.set({ space }, Math.max(0, ...services.map(({ backlogMs }) => backlogMs / 1000)));
    },
  });
}
