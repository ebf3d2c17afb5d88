/** `cotal agent publish`, `published` and `unpublish`: offers an agent, a role or a workflow to A2A clients. */
import { existsSync, rmSync } from "node:fs";
import { basename } from "node:path";
import { type Command, Option } from "commander";
import { webhookPaths } from "../../../launcher/stack/notifier.ts";
import { ErrorCode, notExecuted, toCotalError } from "../../../shared/core/contract/errors.ts";
import { ID_TOKEN, ROLE_TOKEN } from "../../../shared/core/contract/grammar.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import { writePrivate } from "../../../shared/identity/keys/folder.ts";
import { signedInOwner } from "../../../shared/local/sign-in/sign-in.ts";
import { parseAddress } from "../../../shared/messaging/client/publish/recipient.ts";
import type { LanguageOption } from "../../../shared/workflows/contract/language.ts";
import type { Target } from "../../core/connection/target.ts";
import { Exit, UsageError, collectList, wholeNumber } from "../../core/exit.ts";
import { examples } from "../../core/output/help.ts";
import type { Item, Output } from "../../core/output/output.ts";
import { rollbackNote } from "../../core/output/rollback-note.ts";
import { oneLine, tableWithHeader } from "../../core/output/text.ts";
import { type Invocation, handle } from "../../program.ts";
import { budgetOption } from "../../workflows/run/budget.ts";
import { languageOption, loadProgram } from "../../workflows/run/program-file.ts";
import { publicationFindings } from "../a2a/doctor.ts";
import { MAX_OPEN_PER_CALLER } from "../a2a/limits.ts";
import { A2A_PATH, type Publication, publicationFile, readPublications } from "../a2a/publications.ts";
import { isHeld, signInTarget } from "../files.ts";

type PublishOptions = LanguageOption & {
  readonly caller: string[];
  readonly agent?: string;
  readonly role?: string;
  readonly workflow?: string;
  readonly checkpoint?: string[];
  readonly budget?: string;
  readonly description?: string;
  readonly rate: number;
  readonly maxOpen?: number;
};

const DEFAULT_CALLS_PER_MINUTE = 120;
const WORKFLOW_OPTIONS = ["workflow", "checkpoint", "budget", "language"];

export function registerPublish(agent: Command): void {
  const command = agent
    .command("publish <name>")
    .description("Offer an agent, a role or a workflow to A2A clients at /a2a/NAME, or replace that publication.")
    .requiredOption("--caller <actors>", "who may call it, comma-separated: your actors, or OWNER.ACTOR", collectList)
    .addOption(new Option("--agent <agent>", "the agent that answers").conflicts(["role", ...WORKFLOW_OPTIONS]))
    .addOption(new Option("--role <role>", "the role whose holders answer").conflicts(WORKFLOW_OPTIONS))
    .option("--workflow <file>", "the program to run for each task; a copy is stored")
    .option("--checkpoint <names>", "the workflow's checkpoints that the caller answers, comma-separated", collectList)
    .addOption(budgetOption("each run"))
    .addOption(languageOption())
    .option("--description <text>", "what it does, for its public agent card (default: the name)")
    .option(
      "--rate <n>",
      "maximum calls per minute by each caller",
      wholeNumber("--rate", 1, 100_000),
      DEFAULT_CALLS_PER_MINUTE,
    )
    .option(
      "--max-open <n>",
      "maximum messages whose results each caller waits for at once; stops agents that keep asking each other",
      wholeNumber("--max-open", 1, MAX_OPEN_PER_CALLER),
    )
    .addHelpText("after", examples("agent publish support --role triage --caller shop"));
  handle(command, publish);
  handle(agent.command("published").description("List the A2A publications in this state directory."), list);
  handle(agent.command("unpublish <name>").description("Delete an A2A publication. Its tasks continue."), unpublish);
}

async function addressOf(target: Target, who: string): Promise<string> {
  const address = parseAddress(who.includes(".") ? who : `${await signedInOwner(target)}.${who}`);
  if (address === undefined)
    throw new UsageError(`${who} is not an actor`, {
      next: "name one of yours, or write OWNER.ACTOR with the owner's id",
    });
  return dotForm(address);
}

/** Returns `undefined` after printing the errors of an invalid program. */
async function recipientOf({
  options,
  out,
  target,
}: Invocation<PublishOptions>): Promise<Publication["to"] | undefined> {
  const { agent, role, workflow, language, budget, checkpoint: checkpoints = [] } = options;
  if (agent !== undefined) return { agent: await addressOf(target(), agent.replace(/^@/, "")) };
  if (role !== undefined) {
    if (!ROLE_TOKEN.test(role)) throw new UsageError("--role must be 1 to 64 letters, digits, underscores or hyphens");
    return { role };
  }
  if (workflow === undefined) throw new UsageError("nothing to publish", { next: "add --agent, --role or --workflow" });
  const program = loadProgram(workflow, out, language);
  return program && { start: { source: program.source, name: basename(workflow), language, budget }, checkpoints };
}

async function publish(invocation: Invocation<PublishOptions>, name = ""): Promise<Exit> {
  const { options, out } = invocation;
  if (!ID_TOKEN.test(name)) throw new UsageError("the name must be 1 to 64 letters, digits, underscores or hyphens");
  if (options.caller.length === 0) throw new UsageError("--caller must name an actor");
  const target = signInTarget(invocation, "A2A publications");
  const to = await recipientOf(invocation);
  if (to === undefined) return Exit.Refused;
  const callers: string[] = [];
  for (const who of options.caller) callers.push(await addressOf(target, who));
  const description = options.description || name;
  const limits = { callsPerMinute: options.rate, maxOpenMessages: options.maxOpen };
  const publication = { name, description, to, callers, ...limits, publishedAt: Date.now() };
  if (!existsSync(publicationFile(target, name))) out.note(rollbackNote("an A2A publication"));
  writePrivate(publicationFile(target, name), JSON.stringify(publication));
  out.item(itemOf(publication), oneLine(`Published the ${describe(to)} at ${A2A_PATH}${name}.`));
  await warnOfMistakes(target, publication, out);
  if (!isHeld(webhookPaths(target).listenerLock)) out.note("Serve it with: cotal run trigger serve");
  return Exit.Done;
}

/** These are only warnings, because actors can be created later, and a program can compute a checkpoint's name. */
async function warnOfMistakes(target: Target, publication: Publication, out: Output): Promise<void> {
  const { to } = publication;
  const unknown = "start" in to ? to.checkpoints.filter((name) => !to.start.source.includes(name)) : [];
  for (const name of unknown) out.note(oneLine(`Warning: the workflow does not mention the checkpoint ${name}.`));
  try {
    for (const { message, next } of (await publicationFindings(target, publication.name)) ?? [])
      out.note(`Warning: ${message}; ${next}.`);
  } catch (thrown) {
    out.note(oneLine(`Its agents and callers were not checked: ${toCotalError(thrown).message}`));
  }
}

function describe(to: Publication["to"]): string {
  if ("start" in to) return `workflow ${to.start.name}`;
  return "role" in to ? `role ${to.role}` : `agent ${to.agent}`;
}

function itemOf({ to, ...fields }: Publication): Item {
  const recipient = "start" in to ? { workflow: to.start.name, checkpoints: to.checkpoints } : to;
  return { kind: "publication", ...fields, ...recipient, path: A2A_PATH + fields.name };
}

async function list({ out, target }: Invocation<object>): Promise<void> {
  const publications = readPublications(target());
  for (const publication of publications) out.item(itemOf(publication));
  const rows = publications.map(({ name, to, callers }) => [name, describe(to), callers.join(",")].map(oneLine));
  out.lines(...tableWithHeader(["name", "publishes", "callers"], rows));
  if (rows.length === 0) out.note("Nothing is published. See: cotal agent publish --help");
}

async function unpublish({ out, target }: Invocation<object>, name = ""): Promise<void> {
  const file = publicationFile(target(), name);
  if (!ID_TOKEN.test(name) || !existsSync(file))
    throw notExecuted(
      ErrorCode.NotFound,
      `nothing is published as ${name}`,
      "list the names with cotal agent published",
    );
  rmSync(file);
  out.item({ kind: "publication", name, deleted: true }, `Unpublished ${name}.`);
}
