/** `cotal notify`: chooses where notifications go, tests them, and sends them. */
import { existsSync, rmSync } from "node:fs";
import { createInterface } from "node:readline";
import { Argument, type Command, Option } from "commander";
import { NOTIFIER, changeSignalFile, notifiedSpaces, webhookPaths } from "../../../launcher/stack/notifier.ts";
import { runningStack } from "../../../shared/local/stack-record.ts";
import { retry } from "../../../shared/core/async/retry.ts";
import { neverWakeSpaces } from "../../../shared/local/wake.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { OPEN_OWNER, principal } from "../../../shared/core/contract/principals.ts";
import { deploymentOf } from "../../../shared/core/keys/deployment.ts";
import { readStdinText } from "../../../shared/core/text-file.ts";
import { isLoopback } from "../../../shared/core/http/proxy.ts";
import { writePrivate } from "../../../shared/identity/keys/folder.ts";
import { enterProject } from "../../core/connection/project-space.ts";
import { resolveTarget } from "../../core/connection/target.ts";
import { Exit, UsageError, argument, collectList } from "../../core/exit.ts";
import { examples } from "../../core/output/help.ts";
import { oneLine, plural } from "../../core/output/text.ts";
import { type Invocation, handle } from "../../program.ts";
import { printFinding } from "../../spaces/doctor/findings.ts";
import { notificationFindings, startNotifierAdvice } from "../doctor.ts";
import { chooseSecret, isHeld, signInTarget, takeLock } from "../files.ts";
import { WebhookSettings, activeDestinations, destinationsOf, readWebhook } from "../notify/destinations.ts";
import { EVENT_TYPES, sendsDeclinedAsFailed, testEvent } from "../notify/events.ts";
import { runNotifier } from "../notify/notifier.ts";
import { newId, readOutbox } from "../notify/outbox.ts";
import { startClientProcess } from "../process.ts";
import { issueIdentity, needsOwnIdentity } from "../identity.ts";
import { OWN_ACTOR } from "../../../shared/local/sign-in/sign-in.ts";
import { CapabilityName } from "../../../shared/endpoints/contract/wire/capabilities.ts";

type SetOptions = {
  readonly event?: string[];
  readonly omitDeclined?: boolean;
  readonly console?: string;
  readonly secretFile?: string;
};

const CAPABILITIES = [CapabilityName.Run, CapabilityName.Spawn, CapabilityName.Approve, CapabilityName.Review];
const MAX_URL_BYTES = 4096;
const START_TIMEOUT_MS = 10_000;

export function registerNotify(program: Command): void {
  const notify = program
    .command("notify")
    .description("Be told of approvals, finished runs and paused agents, on the desktop or by a webhook.");
  handle(notify.command("status").description("Show where notifications go, and any problems."), status);
  const setCommand = notify
    .command("set")
    .description("Set the webhook. Its URL is a secret, so it is read from standard input.")
    .option("--event <types>", `what to send, comma-separated (default: ${EVENT_TYPES.join(", ")})`, collectList)
    .option("--omit-declined", "leave declined runs out of run.failed, which has them unless you choose run.declined")
    .option("--console <url>", "the web console's address, for links", parseConsole)
    .option("--secret-file <file>", "a file with the signing secret (default: keep or generate one)")
    .addHelpText("after", examples("notify set", "notify set --event approval.requested,run.failed < url.txt"));
  handle<SetOptions>(setCommand, set);
  handle(notify.command("delete").description("Delete the webhook, its secret and its unsent notifications."), remove);
  const desktopCommand = notify
    .command("desktop")
    .description("Turn desktop notifications on or off. They are on by default if this machine has a desktop.")
    .addArgument(new Argument("<state>").choices(["on", "off"]));
  handle(desktopCommand, desktop);
  handle(notify.command("test").description("Send a test notification to the webhook and the desktop."), test);
  const serveCommand = notify
    .command("serve")
    .description("Send notifications until you press Ctrl-C. For a local space, cotal up does this.")
    .addOption(new Option("--all-local").hideHelp());
  handle(serveCommand, serve);
}

function parseConsole(text: string): string {
  if (/^https?:\/\/[\w.:[\]-]+\/?$/.test(text) && URL.canParse(text)) return text;
  throw new UsageError("--console must be an origin", { next: "write it like https://console.example.com" });
}

async function readUrl(): Promise<URL> {
  let text: string;
  if (process.stdin.isTTY) {
    const terminal = createInterface({ input: process.stdin, output: process.stderr });
    text = await new Promise<string>((resolve) =>
      terminal.once("close", () => resolve("")).question("The webhook's URL: ", resolve),
    );
    terminal.close();
  } else text = await readStdinText(MAX_URL_BYTES);
  if (!/^https?:\/\/\S+$/i.test(text.trim()) || !URL.canParse(text.trim())) {
    throw new UsageError("standard input must have one http or https URL", { next: "run cotal notify set < FILE" });
  }
  const url = new URL(text.trim());
  // Without a template, ntfy shows the whole JSON body.
  if (url.hostname === "ntfy.sh" && url.search === "") url.search = "template=yes&message={{.text}}";
  return url;
}

async function set(invocation: Invocation<SetOptions>): Promise<void> {
  const { options, out } = invocation;
  const events = WebhookSettings.shape.events.safeParse(options.event);
  if (!events.success || events.data?.length === 0) {
    throw new UsageError("--event names an unknown type, or none", { next: `use any of ${EVENT_TYPES.join(", ")}` });
  }
  const omitsDeclined = options.omitDeclined;
  if (omitsDeclined === true && !sendsDeclinedAsFailed({ events: events.data ?? EVENT_TYPES })) {
    const next = "pass --event with run.failed, and without run.declined";
    throw new UsageError("--omit-declined does not apply to these events", { next });
  }
  if (options.secretFile === "-") throw new UsageError("standard input is for the URL", { next: "name a file" });
  const named = options.as === undefined ? undefined : argument(() => principal(OPEN_OWNER, options.as ?? "")).actor;
  await enterProject(options, out);
  const target = signInTarget(invocation, "notifications");
  const paths = webhookPaths(target);
  const secret = await chooseSecret(options.secretFile, paths.secret, "standard");
  const url = await readUrl();
  const actor = named ?? (needsOwnIdentity(target, NOTIFIER) ? NOTIFIER : undefined);
  if (actor !== undefined && actor !== OWN_ACTOR && needsOwnIdentity(target, actor))
    await issueIdentity(target, actor, CAPABILITIES);
  const since = readWebhook(target)?.since ?? Date.now();
  const settings: WebhookSettings = {
    url: url.href,
    since,
    events: events.data,
    omitsDeclined,
    actor,
    console: options.console,
  };
  writePrivate(paths.secret, secret);
  writePrivate(paths.webhook, JSON.stringify(settings));
  out.item(
    { kind: "webhook", host: url.host, events: events.data ?? EVENT_TYPES, secretFile: paths.secret },
    `Saved the webhook at ${url.host}. Its signing secret is in ${oneLine(paths.secret)}.`,
  );
  if (sendsDeclinedAsFailed({ events: events.data ?? EVENT_TYPES, omitsDeclined }))
    out.note("run.failed includes the runs that a person declined. To leave those out, add --omit-declined.");
  if (url.protocol === "http:" && !isLoopback(url.hostname)) {
    const message = "The URL uses http, so others on the network can read it and the notifications.";
    out.notice({ kind: "notice", about: "http", message }, message);
  }
  await announce(invocation, true);
  out.note("Try it with: cotal notify test");
}

/** Has the launcher start or stop the notifier, and warns if none then runs. */
async function announce({ out, target: getTarget }: Invocation<object>, isNeeded: boolean): Promise<void> {
  const target = getTarget();
  const isLaunched = runningStack(target.state)?.server === target.server;
  if (isLaunched) writePrivate(changeSignalFile(target.state), "");
  if (!isNeeded) return;
  const policy = { until: Boolean, delay: 100, timeoutMs: isLaunched ? START_TIMEOUT_MS : 0 };
  if (await retry(policy, () => isHeld(webhookPaths(target).notifierLock))) return;
  const message = `Nothing sends notifications yet: ${startNotifierAdvice(target)}.`;
  out.notice({ kind: "notice", about: "notifier", message }, message);
}

async function remove(invocation: Invocation<object>): Promise<void> {
  const { webhook, secret, outbox } = webhookPaths(invocation.target());
  if (!existsSync(webhook)) throw notExecuted(ErrorCode.NotFound, "no webhook is set", "see cotal notify status");
  for (const file of [webhook, secret, outbox("webhook")]) rmSync(file, { force: true });
  await announce(invocation, false);
  invocation.out.item({ kind: "webhook", deleted: true }, "Deleted the webhook.");
}

async function desktop(invocation: Invocation<object>, state = ""): Promise<void> {
  await enterProject(invocation.options, invocation.out);
  const on = state === "on";
  writePrivate(webhookPaths(signInTarget(invocation, "notifications")).desktop, on ? `on ${Date.now()}` : "off");
  invocation.out.item({ kind: "desktop", on }, `Desktop notifications are ${state}.`);
  await announce(invocation, on);
}

const NOWHERE = "set a webhook with cotal notify set, or use cotal notify desktop on";

async function status({ out, target: getTarget }: Invocation<object>): Promise<Exit> {
  const target = getTarget();
  const destinations = activeDestinations(target);
  for (const destination of destinations) {
    const { name, label, events } = destination;
    const queued = readOutbox(webhookPaths(target).outbox(name), destination)?.queue.length ?? 0;
    out.item(
      { kind: "destination", name, label, events, queued },
      `To ${label}: ${events.join(", ")} (${plural(queued, "notification")} waiting)`,
    );
  }
  if (destinations.length === 0) out.lines(`Notifications go nowhere; ${NOWHERE}.`);
  const findings = notificationFindings(target) ?? [];
  for (const finding of findings) printFinding(out, finding);
  return findings.length === 0 ? Exit.Done : Exit.Findings;
}

async function test(invocation: Invocation<object>): Promise<Exit> {
  const { out } = invocation;
  const destinations = activeDestinations(invocation.target());
  if (destinations.length === 0) throw notExecuted(ErrorCode.FailedPrecondition, "notifications go nowhere", NOWHERE);
  let exit: Exit = Exit.Done;
  for (const { name, label, send } of destinations) {
    const reason = (await send(newId(), testEvent(Date.now())))?.reason;
    if (reason !== undefined) exit = Exit.Refused;
    const text = reason === undefined ? `Sent to ${label}.` : `Cannot notify ${label}: ${reason}.`;
    out.item({ kind: "notified", name, sent: reason === undefined, reason }, text);
  }
  // A test that arrives must not suggest that real notifications will.
  const findings = notificationFindings(invocation.target())?.filter(({ check }) => check === "notifier") ?? [];
  for (const finding of findings) printFinding(out, finding);
  return exit === Exit.Done && findings.length > 0 ? Exit.Findings : exit;
}

async function serve(invocation: Invocation<{ allLocal?: boolean }>): Promise<void> {
  const { options, out } = invocation;
  if (options.as !== undefined) throw new UsageError("--as does not apply", { next: "pass it to cotal notify set" });
  const target = options.allLocal === true ? undefined : signInTarget(invocation, "notifications");
  if (target !== undefined) {
    const release = await takeLock(webhookPaths(target).notifierLock);
    if (release === undefined) {
      const message = `another process already sends the notifications of space ${target.space}`;
      throw notExecuted(ErrorCode.AlreadyExists, message, "see cotal notify status");
    }
    release();
    if (destinationsOf(target).length === 0 && deploymentOf() === "local")
      out.note(`Nothing is sent until you ${NOWHERE}.`);
  }
  const { state } = resolveTarget(options);
  const host = await startClientProcess("notifier", out);
  out.item({ kind: "ready", healthPort: host.healthPort }, "Ready to send notifications.");
  if (target === undefined) process.send?.(host.healthPort ?? 0);
  if (target === undefined) neverWakeSpaces();
  const local = () => notifiedSpaces(state).map((space) => resolveTarget({ state, space }));
  await runNotifier(target === undefined ? local : () => [target], host);
}
