/** `cotal run trigger`: starts runs when signed webhooks arrive. */
import { existsSync, rmSync } from "node:fs";
import { basename, parse } from "node:path";
import type { Command } from "commander";
import { webhookPaths } from "../../../launcher/stack/notifier.ts";
import { whenAborted } from "../../../shared/core/async/wait.ts";
import { sanitizeToken } from "../../../shared/core/contract/channels.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { ID_TOKEN } from "../../../shared/core/contract/grammar.ts";
import { isObject } from "../../../shared/core/contract/json.ts";
import { writePrivate } from "../../../shared/identity/keys/folder.ts";
import type { LanguageOption } from "../../../shared/workflows/contract/language.ts";
import { enterProject } from "../../core/connection/project-space.ts";
import { Exit, UsageError, wholeNumber } from "../../core/exit.ts";
import { jsonArgument } from "../../core/json-argument.ts";
import { examples } from "../../core/output/help.ts";
import type { Item } from "../../core/output/output.ts";
import { oneLine, table, tableWithHeader } from "../../core/output/text.ts";
import { type Invocation, handle } from "../../program.ts";
import { budgetOption } from "../../workflows/run/budget.ts";
import { languageOption, loadProgram } from "../../workflows/run/program-file.ts";
import { A2A_PATH } from "../../../shared/a2a/contract/server.ts";
import { publishedNames } from "../../a2a/publications.ts";
import { chooseSecret, isHeld, signInTarget, takeLock } from "../files.ts";
import { CAPABILITIES, assertMayStart, ensureActor } from "../triggers/actor.ts";
import { startCountingLabels } from "../triggers/catch-up-state.ts";
import { isKnownGitHubEvent } from "../triggers/delivery.ts";
import { storedRepositories } from "../triggers/repositories.ts";
import { type Trigger, readTriggers, triggerPaths } from "../triggers/store.ts";
import { issueIdentity, needsOwnIdentity } from "../identity.ts";
import { resolveTarget } from "../../core/connection/target.ts";
import { type TriggerOptions, termsOf, withTerms } from "./trigger-terms.ts";

const DEFAULT_PORT = 7780;
const MAX_INPUT_BYTES = 32 * 1024;

export function registerTrigger(run: Command): void {
  const trigger = run.command("trigger").description("Start runs when signed webhooks, such as GitHub's, arrive.");
  const setCommand = withTerms(trigger.command("set <file>"), "the file's name without its extension")
    .description("Create or replace a trigger. It stores a copy of the program.")
    .option("--input <json>", "an object with further fields for cotal.input: JSON, @FILE, or - for standard input")
    .addOption(budgetOption("each run"))
    .addOption(languageOption())
    .addHelpText("after", examples("run trigger set triage.js --event issues.opened --sender alice,bob"));
  handle(setCommand, set);

  handle(trigger.command("list").description("List the triggers in this state directory."), list);
  handle(trigger.command("delete <name>").description("Delete a trigger and its secret. Its runs continue."), remove);
  const serveCommand = trigger
    .command("serve")
    .description(
      "Receive the triggers' webhooks at /NAME and A2A calls at /a2a/NAME, over plain HTTP, until you press Ctrl-C.",
    )
    .option("--host <address>", "the address to listen on", "127.0.0.1")
    .option("--port <n>", "the port, or 0 for any free one", wholeNumber("--port", 0, 65_535), DEFAULT_PORT);
  handle(serveCommand, serve);
}

async function set(
  invocation: Invocation<TriggerOptions & LanguageOption & { input?: string; budget?: string }>,
  file = "",
): Promise<Exit> {
  const { options, out } = invocation;
  const { language, budget } = options;
  const terms = termsOf(options, sanitizeToken(parse(file).name));
  if (terms.scheme === "standard" && terms.repositories !== undefined)
    throw new UsageError("the events of --scheme standard name no repository", { next: "omit --repository" });
  if (options.input === "-" && options.secretFile === "-")
    throw new UsageError("only one option can read standard input");
  const input = options.input === undefined ? {} : await jsonArgument("--input", options.input);
  if (!isObject(input) || "event" in input || Buffer.byteLength(JSON.stringify(input)) > MAX_INPUT_BYTES) {
    throw new UsageError(`--input must be an object of at most ${MAX_INPUT_BYTES / 1024} KiB, without the field event`);
  }
  const program = loadProgram(file, out, language);
  if (program === undefined) return Exit.Refused;
  await enterProject(options, out);
  await renewIdentity(invocation);
  const start = { source: program.source, name: basename(file), input, language, budget };
  return save(invocation, { ...terms, isTask: false, start });
}

/** Returns whether the trigger's actor has an identity of its own. */
export async function renewIdentity({ options }: Invocation<TriggerOptions>): Promise<boolean> {
  const target = resolveTarget(options);
  if (!needsOwnIdentity(target, options.actor)) return false;
  await issueIdentity(target, options.actor, CAPABILITIES);
  return true;
}

function itemOf(trigger: Trigger): Item {
  const { start, name, scheme, events, labels, senders, actor, runsPerHour } = trigger;
  const repositories = trigger.repositories?.map((each) => each.name);
  return {
    kind: "trigger",
    name,
    scheme,
    events,
    labels,
    senders,
    repositories,
    actor,
    runsPerHour,
    workflow: start.name,
  };
}

export async function save(
  invocation: Invocation<TriggerOptions>,
  trigger: Trigger,
  plan: string[][] = [],
): Promise<Exit> {
  const { options, out } = invocation;
  const { name, scheme, actor } = trigger;
  const target = signInTarget(invocation, "triggers");
  const paths = triggerPaths(target, name);
  const secret = await chooseSecret(options.secretFile, paths.secret, scheme);
  if (!needsOwnIdentity(target, actor) && (await ensureActor(target, actor)))
    out.note(`Created the actor ${actor}, which may start runs and agents.`);
  await assertMayStart(target, actor);
  writePrivate(paths.secret, secret);
  writePrivate(paths.settings, JSON.stringify(trigger));
  startCountingLabels(target, trigger);
  for (const path of [paths.failure, paths.repositories]) rmSync(path, { force: true });
  const rows = [...plan, ["path", `/${name}`], ["secret", `in ${paths.secret}`]];
  out.item(
    { ...itemOf(trigger), secretFile: paths.secret },
    `Saved the trigger ${name}.`,
    ...table(rows.map(([label = "", value = ""]) => [`  ${label}`, oneLine(value)])),
  );
  for (const event of trigger.events.filter((one) => scheme === "github" && !isKnownGitHubEvent(one))) {
    const message = `Cotal does not know the GitHub event ${event}. If it is misspelt, the trigger never starts a run.`;
    out.notice({ kind: "warning", message }, message);
  }
  if (!isHeld(webhookPaths(target).listenerLock)) out.note("Receive its webhooks with: cotal run trigger serve");
  return Exit.Done;
}

async function list({ out, target }: Invocation<object>): Promise<void> {
  const triggers = readTriggers(target()).map((each) => ({
    ...each,
    repositories: storedRepositories(target(), each),
  }));
  for (const trigger of triggers) out.item(itemOf(trigger));
  const rows = triggers.map(({ name, start, scheme, events, senders, actor, labels, repositories }) =>
    [
      name,
      start.name,
      scheme,
      events.join(",") || "all",
      senders.join(",") || "-",
      actor,
      labels?.join(",") ?? "-",
      repositories === undefined ? "those of the space" : repositories.map((each) => each.name).join(",") || "any",
    ].map(oneLine),
  );
  out.lines(
    ...tableWithHeader(["trigger", "program", "scheme", "events", "senders", "actor", "labels", "repositories"], rows),
  );
  if (rows.length === 0)
    out.note("No triggers. Create one with: cotal run trigger set FILE --event TYPE --sender LOGIN");
}

async function remove({ out, target }: Invocation<object>, name = ""): Promise<void> {
  const { folder, settings } = triggerPaths(target(), name);
  if (!ID_TOKEN.test(name) || !existsSync(folder)) {
    throw notExecuted(ErrorCode.NotFound, `there is no trigger named ${name}`, "list them with cotal run trigger list");
  }
  for (const path of [settings, folder]) rmSync(path, { recursive: true, force: true });
  out.item({ kind: "trigger", name, deleted: true }, `Deleted the trigger ${name}.`);
}

async function serve(invocation: Invocation<{ host: string; port: number }>): Promise<void> {
  const { options, out } = invocation;
  if (options.as !== undefined) throw new UsageError("--as does not apply", { next: "set each trigger's --actor" });
  const target = signInTarget(invocation, "triggers");
  if ((await takeLock(webhookPaths(target).listenerLock)) === undefined) {
    throw notExecuted(
      ErrorCode.AlreadyExists,
      `another process already serves the triggers of space ${target.space}`,
      "stop it first",
    );
  }
  const names = readTriggers(target).map(({ name }) => name);
  // Imported on demand, because every `cotal run` command loads this file.
  const [{ startClientProcess }, { listen }] = await Promise.all([
    import("../process.ts"),
    import("../triggers/listener.ts"),
  ]);
  const published = await publishedNames(target);
  const host = await startClientProcess("triggers", out);
  const { url, close } = await listen(target, { host: options.host, port: options.port }, host, out);
  out.item(
    { kind: "ready", url, triggers: names, healthPort: host.healthPort },
    `Ready for the webhooks of space ${target.space} at ${url}/NAME. Triggers: ${names.join(", ") || "none yet"}.`,
    ...published.map((name) => `A2A: ${url}${A2A_PATH}${name}`),
  );
  await whenAborted(host.stopping);
  await close();
}
