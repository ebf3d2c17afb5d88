/** The auth service. Its edge authenticates users and agents; its primary maintains the identity ledger. */
import { createLogLimiter } from "../../shared/daemon/process/rate-limited-log.ts";
import { runSpaceDaemon } from "../../shared/daemon/run.ts";
import { authConfig } from "./config.ts";
import { edgeSettings } from "./edge-settings.ts";
import { enrolPolicy } from "./idp-settings.ts";
import { openSpace } from "./open-space.ts";
import { authorityTelemetry } from "./telemetry/authorities.ts";
import { chatTelemetry } from "./telemetry/chat.ts";
import { claimTelemetry } from "./telemetry/claim.ts";
import { evidenceTelemetry } from "./telemetry/evidence.ts";
import { inboxTelemetry } from "./telemetry/inboxes.ts";
import { resumeTelemetry } from "./telemetry/resume.ts";

/** Applies across all spaces. Rejected requests and internal faults each get this many lines. */
const LOG_LINES_PER_MINUTE = 120;

void runSpaceDaemon("auth", authConfig, (context) => {
  const { values } = context;
  const logLimiter = () => createLogLimiter(LOG_LINES_PER_MINUTE, () => performance.now());
  const faults = logLimiter();
  const edge = edgeSettings(context, { refusals: logLimiter(), faults });
  const chat = chatTelemetry(context, faults);
  const evidence = evidenceTelemetry(context);
  const claim = claimTelemetry(context);
  const resume = resumeTelemetry(context, faults);
  const authorities = authorityTelemetry(context);
  const inboxes = inboxTelemetry(context, faults);
  return (scope) => {
    const { space } = scope;
    const { onChat, onSweep } = chat(space);
    return openSpace(scope, {
      roles: { edge: values.roles !== "primary", primary: values.roles !== "edge" },
      authority: {
        policy: enrolPolicy(values),
        defaults: { allowSubscribe: values.defaultSubscribe, allowPublish: values.defaultPublish, capabilities: [] },
        actorsPerOwner: values.actorsPerOwner,
        localManager: values.localManager,
        isStrict: values.isStrict,
      },
      chat: { slotsPerOwner: values.chatSlots, onSweep },
      maxHandleDays: values.maxHandleDays,
      registerAtBroker: values.registerAtBroker,
      evidence: evidence(space),
      edge: { ...edge(space), onChat },
      onElection: claim(space),
      onResume: resume(space),
      onAuthorities: authorities(space),
      inboxes: { idleSeconds: values.inboxSleepSeconds, onEvent: inboxes(space) },
    });
  };
});
