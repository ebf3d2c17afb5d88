/** Checks the notifications and triggers of this state directory. Each check returns undefined if there are none. */
import { webhookPaths } from "../../launcher/stack/notifier.ts";
import { runningStack } from "../../shared/local/stack-record.ts";
import { pollInterval } from "../../shared/core/async/timings.ts";
import { toCotalError } from "../../shared/core/contract/errors.ts";
import { deploymentOf } from "../../shared/core/keys/deployment.ts";
import type { Finding } from "../../shared/spaces/contract/provisioner-shapes.ts";
import type { Target } from "../core/connection/target.ts";
import { formatAge } from "../core/output/time.ts";
import { readPublicationFiles } from "../a2a/publication-files.ts";
import { isHeld, readSecret, readStored } from "./files.ts";
import { activeDestinations } from "./notify/destinations.ts";
import { Problems } from "./notify/notifier.ts";
import { DAY_MS, readOutbox } from "./notify/outbox.ts";
import { assertMayStart } from "./triggers/actor.ts";
import { readPosition, watchesLabels } from "./triggers/catch-up-state.ts";
import { storedRepositories } from "./triggers/repositories.ts";
import { Failure, type Trigger, readTriggers, triggerPaths } from "./triggers/store.ts";

/** Shorter outages of the space or the receiver are not reported. */
const GRACE_MS = pollInterval(30_000);
const MIN_FAILURES = 2;

const error = (check: string, message: string, next: string): Finding => ({ check, level: "error", message, next });

export function startNotifierAdvice({ state, server, hasExplicitServer }: Target): string {
  if (deploymentOf() === "compose") return "run docker compose --profile notify up -d --no-deps notifier";
  if (runningStack(state)?.server === server) return "run cotal notify serve, or cotal down and cotal up";
  return hasExplicitServer ? "keep cotal notify serve running" : "start the space with cotal up";
}

export function notificationFindings(target: Target): Finding[] | undefined {
  const paths = webhookPaths(target);
  const isRunning = isHeld(paths.notifierLock);
  const destinations = activeDestinations(target);
  if (destinations.length === 0) return undefined;
  const findings = Object.entries(readStored(paths.problems, Problems) ?? {})
    .filter(([, { since }]) => isRunning && since < Date.now() - GRACE_MS)
    .map(([action, { message, next }]) => error("notifier", `the notifier cannot ${action}: ${message}`, next));
  if (!isRunning) findings.push(error("notifier", "nothing sends notifications", startNotifierAdvice(target)));
  for (const destination of destinations) {
    const { name, label } = destination;
    const { failing, dropped, queue = [] } = readOutbox(paths.outbox(name), destination) ?? {};
    if (failing !== undefined && failing.attempts >= MIN_FAILURES && queue.length > 0) {
      const { since, reason } = failing;
      const message = `${label} has failed for ${formatAge(Date.now() - since)}, with ${queue.length} waiting: ${reason}`;
      const fix = name === "webhook" ? "correct the URL with cotal notify set" : "use cotal notify desktop off";
      findings.push(error("notifications", message, `try it with cotal notify test, or ${fix}`));
    }
    if (dropped !== undefined && dropped.at > Date.now() - DAY_MS) {
      const message = `${dropped.count} of the notifications for ${label} were given up`;
      findings.push({
        check: "notifications",
        level: "warning",
        message,
        next: "see cotal approvals and cotal run list",
      });
    }
  }
  return findings;
}

export async function triggerFindings(target: Target): Promise<Finding[] | undefined> {
  const triggers = readTriggers(target);
  if (triggers.length + readPublicationFiles(target).length === 0) return undefined;
  const findings: Finding[] = [];
  if (!isHeld(webhookPaths(target).listenerLock)) {
    const next =
      deploymentOf() === "compose"
        ? "run docker compose --profile triggers up -d --no-deps triggers"
        : "keep cotal run trigger serve running";
    const awaited = triggers.length > 0 ? "the triggers' webhooks" : "the calls of A2A clients";
    findings.push(error("triggers", `nothing listens for ${awaited}`, next));
  }
  for (const trigger of triggers) {
    const { name, actor, scheme } = trigger;
    const paths = triggerPaths(target, name);
    try {
      readSecret(paths.secret, scheme);
      await assertMayStart(target, actor);
    } catch (thrown) {
      const { message, next = "set the trigger again" } = toCotalError(thrown);
      findings.push(error("triggers", `the trigger ${name} cannot start runs: ${message}`, next));
    }
    findings.push(...unreadLabelFindings(target, trigger));
    const failure = readStored(paths.failure, Failure);
    if (failure === undefined) continue;
    const message = `the trigger ${name} turned a delivery away ${formatAge(Date.now() - failure.at)} ago: ${failure.message}`;
    findings.push({ check: "triggers", level: "warning", message, next: "have the sender deliver it again" });
  }
  return findings;
}

function unreadLabelFindings(target: Target, trigger: Trigger): Finding[] {
  const repositories = watchesLabels(trigger) ? (storedRepositories(target, trigger) ?? []) : [];
  return repositories.flatMap(({ name }): Finding[] => {
    const { problem } = readPosition(target, trigger, name) ?? {};
    if (problem === undefined) return [];
    const message = `the trigger ${trigger.name} cannot read the labels of ${name}, so new ones may wait: ${problem}`;
    return [
      { check: "triggers", level: "warning", message, next: "fix the cause; their runs then start by themselves" },
    ];
  });
}
