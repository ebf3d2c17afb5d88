/** `cotal agent publish`, `published` and `unpublish`: offers an agent, a role or a workflow to A2A, MCP and chat clients. */
import { providerOf } from "../../shared/identity/provider-settings.ts";
import { basename } from "node:path";
import { type Command, Option } from "commander";
import { webhookPaths } from "../../launcher/stack/notifier.ts";
import { DEFAULT_OPEN_CALLS } from "../../services/a2a/http/limits.ts";
import { type CotalError, ErrorCode, notExecuted, toCotalError } from "../../shared/core/contract/errors.ts";
import { ID_TOKEN, ROLE_TOKEN } from "../../shared/core/contract/grammar.ts";
import { dotForm } from "../../shared/core/contract/principals.ts";
import { deploysDaemon } from "../../shared/core/keys/deployment.ts";
import { isUserSpace, signedInOwner } from "../../shared/local/sign-in/sign-in.ts";
import { parseAddress } from "../../shared/messaging/client/publish/recipient.ts";
import type { LanguageOption } from "../../shared/workflows/contract/language.ts";
import type { Target } from "../core/connection/target.ts";
import { Exit, UsageError, collectList, wholeNumber } from "../core/exit.ts";
import { examples } from "../core/output/help.ts";
import type { Item, Output } from "../core/output/output.ts";
import { oneLine, tableWithHeader } from "../core/output/text.ts";
import { type Invocation, handle } from "../program.ts";
import { budgetOption } from "../workflows/run/budget.ts";
import { languageOption, loadProgram } from "../workflows/run/program-file.ts";
import { A2A_PATH, CHAT_PATH, MCP_PATH } from "../../shared/a2a/contract/server.ts";
import type { Publication } from "../../shared/a2a/contract/publications.ts";
import { isHeld, signInTarget } from "../webhooks/files.ts";
import { mistakesOf } from "./doctor.ts";
import { hasOperatorCredentials } from "./operator-calls.ts";
import { waitUntilServed, waitUntilServedOverMcp } from "./publication-store.ts";
import { type Located, dropPublication, listAllPublications, savePublication } from "./publications.ts";

type PublishOptions = LanguageOption & {
  readonly caller?: string[];
  readonly trust?: string[];
  readonly issuer?: string;
  readonly audience?: string;
  readonly allow?: string[];
  readonly nameClaim?: string;
  readonly agent?: string;
  readonly role?: string;
  readonly workflow?: string;
  readonly checkpoint?: string[];
  readonly budget?: string;
  readonly description?: string;
  readonly rate: number;
  readonly maxOpen?: number;
  readonly mcp?: boolean;
  readonly chat?: boolean;
  readonly fullSecrets?: boolean;
  readonly local?: boolean;
};

export const DEFAULT_CALLS_PER_MINUTE = 120;
const WORKFLOW_OPTIONS = ["workflow", "checkpoint", "budget", "language"];

const peopleOption = (flags: string, description: string): Option =>
  new Option(flags, description).conflicts(["workflow", "local"]);

export function registerPublish(agent: Command): void {
  const command = agent
    .command("publish <name>")
    .description("Offer an agent, a role or a workflow to A2A clients as NAME, or replace that publication.")
    .option("--caller <actors>", "who may call it, comma-separated: your actors, or OWNER.ACTOR", collectList)
    .addOption(
      peopleOption("--trust <actors>", "callers that may say which of their users is asking").argParser(collectList),
    )
    .addOption(peopleOption("--issuer <url>", "also admit people by an access token of this identity provider"))
    .addOption(peopleOption("--audience <name>", "the audience that such a token must have"))
    .addOption(
      peopleOption("--allow <rules>", "what its claims must be, such as groups=staff, comma-separated").argParser(
        collectList,
      ),
    )
    .addOption(peopleOption("--name-claim <claim>", "the claim that names a person, such as email (default: sub)"))
    .addOption(new Option("--agent <agent>", "the agent that answers").conflicts(["role", ...WORKFLOW_OPTIONS]))
    .addOption(new Option("--role <role>", "the role whose holders answer").conflicts(WORKFLOW_OPTIONS))
    .option("--workflow <file>", "the program to run for each A2A task; a copy is stored")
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
      wholeNumber("--max-open", 1, DEFAULT_OPEN_CALLS.perCaller),
    )
    .option("--mcp", "also serve it to MCP clients, with the same callers and limits")
    .addOption(
      new Option("--chat", "also serve it as a model to OpenAI's clients and chat front ends").conflicts([
        "workflow",
        "local",
      ]),
    )
    .option(
      "--full-secrets",
      "also accept secrets made without --a2a-only, with which a caller can use the whole space",
    )
    .option("--local", "store it in this state directory, for cotal run trigger serve, and not in the space")
    .addHelpText("after", examples("agent publish support --role triage --caller shop"));
  handle(command, publish);
  handle(agent.command("published").description("List the A2A publications and their URLs."), list);
  handle(
    agent
      .command("unpublish <name>")
      .description("Delete an A2A publication. Its A2A tasks continue, but callers can no longer read them."),
    unpublish,
  );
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
  const { caller = [], trust = [] } = options;
  const provider = providerOf(options);
  if (caller.length + trust.length === 0 && provider === undefined)
    throw new UsageError("--caller must name an actor", { next: "or admit people with --issuer" });
  const target = signInTarget(invocation, "A2A publications");
  const to = await recipientOf(invocation);
  if (to === undefined) return Exit.Refused;
  const addressesOf = (actors: string[]): Promise<string[]> => Promise.all(actors.map((who) => addressOf(target, who)));
  const frontEnds = await addressesOf(trust);
  const callers = [...new Set([...(await addressesOf(caller)), ...frontEnds])];
  const admitsPeople = provider !== undefined || frontEnds.length > 0;
  const people = admitsPeople ? { owner: await signedInOwner(target), provider, frontEnds } : undefined;
  const { mcp, chat } = options;
  const description = options.description || name;
  const limits = { callsPerMinute: options.rate, maxOpenMessages: options.maxOpen };
  const access = { callers, people, onlyRestrictedSecrets: options.fullSecrets !== true };
  const publication = { name, description, to, ...access, ...limits, mcp, chat, publishedAt: Date.now() };
  const { storedIn, failure } = await savePublication(target, publication, options.local === true);
  if (failure !== undefined)
    out.note(oneLine(`Warning: the space's own publications are unchanged: ${failure.message}.`));
  await printPublished(target, { publication, storedIn }, out);
  await warnOfMistakes(target, publication, out);
  return Exit.Done;
}

const withAdvice = ({ message, next }: CotalError): string => (next === undefined ? message : `${message}; ${next}`);

/** Returns the URL, or else why the space's server does not serve the publication. */
async function awaitServer(
  target: Target,
  { publication, storedIn }: Located,
): Promise<{ url?: string; reason?: string }> {
  if (storedIn === "state-directory") return { reason: "it serves only what its operator publishes in the space" };
  try {
    return { url: await waitUntilServed(target, publication.name) };
  } catch (thrown) {
    return { reason: withAdvice(toCotalError(thrown)) };
  }
}

/** Says "Published" only if something serves it. */
async function printPublished(target: Target, located: Located, out: Output): Promise<void> {
  const { name, to, mcp, chat } = located.publication;
  const { url, reason } = await awaitServer(target, located);
  const item = itemOf(target, located, url);
  if (url !== undefined && chat === true)
    out.note(`For chat clients, the base URL is ${url}${CHAT_PATH}, and the model is ${name}.`);
  if (url !== undefined && mcp === true) {
    await waitUntilServedOverMcp(target, name);
    out.item(item, oneLine(`Published the ${describe(to)} at ${url}, and for MCP clients at ${url}${MCP_PATH}.`));
    return out.note(`For a client's settings, run: cotal mcp config claude --publication ${name}`);
  }
  if (url !== undefined) return out.item(item, oneLine(`Published the ${describe(to)} at ${url}.`));
  if (hasListener(target))
    return out.item(item, oneLine(`Published the ${describe(to)} at ${A2A_PATH}${name} of the triggers' listener.`));
  const place = located.storedIn === "space" ? "the space" : "this state directory";
  out.item(item, oneLine(`Saved the ${describe(to)} as ${name} in ${place}, but nothing serves it.`));
  out.note(oneLine(`The space's A2A server does not serve it: ${reason}.`));
  // In containers, the reason already says how to start the server.
  const isServerDeployed = located.storedIn === "space" && deploysDaemon("a2a", target.state);
  if (!isServerDeployed) out.note("Serve it with: cotal run trigger serve");
}

const hasListener = (target: Target): boolean => isHeld(webhookPaths(target).listenerLock);

/** These are only warnings, because actors can be created later, and a program can compute a checkpoint's name. */
async function warnOfMistakes(target: Target, publication: Publication, out: Output): Promise<void> {
  const { to } = publication;
  const unknown = "start" in to ? to.checkpoints.filter((name) => !to.start.source.includes(name)) : [];
  for (const name of unknown) out.note(oneLine(`Warning: the workflow does not mention the checkpoint ${name}.`));
  try {
    for (const { message, next } of await mistakesOf(target, publication.name))
      out.note(`Warning: ${message}; ${next}.`);
  } catch (thrown) {
    out.note(oneLine(`Its agents and callers were not checked: ${toCotalError(thrown).message}`));
  }
}

function describe(to: Publication["to"]): string {
  if ("start" in to) return `workflow ${to.start.name}`;
  return "role" in to ? `role ${to.role}` : `agent ${to.agent}`;
}

/** `url` is that of the space's server, if it answers. */
function itemOf(target: Target, { publication: { to, ...fields }, storedIn }: Located, url: string | undefined): Item {
  const recipient = "start" in to ? { workflow: to.start.name, checkpoints: to.checkpoints } : to;
  const isServed = url !== undefined || hasListener(target);
  const mcpUrl = fields.mcp === true && url !== undefined ? url + MCP_PATH : undefined;
  const chatUrl = fields.chat === true && url !== undefined ? url + CHAT_PATH : undefined;
  const path = A2A_PATH + fields.name;
  return { kind: "publication", ...fields, ...recipient, path, storedIn, url, mcpUrl, chatUrl, isServed };
}

async function list({ out, target: getTarget }: Invocation<object>): Promise<void> {
  const target = getTarget();
  const { located, baseUrl, serverFailure, failure } = await listAllPublications(target);
  const rows = located.map((entry) => {
    const { name, to, callers, people, mcp, chat } = entry.publication;
    const url = entry.storedIn === "space" && baseUrl !== undefined ? baseUrl + name : undefined;
    out.item(itemOf(target, entry, url));
    const servedAt = url ?? (hasListener(target) ? "the triggers' listener" : "not served");
    const who = people?.provider === undefined ? callers : [...callers, `people of ${people.provider.issuer}`];
    const others = [...(mcp === true ? ["MCP"] : []), ...(chat === true ? ["chat"] : [])].join(" and ");
    return [name, describe(to), who.join(","), others === "" ? servedAt : `${servedAt} (with ${others})`].map(oneLine);
  });
  out.lines(...tableWithHeader(["name", "publishes", "callers", "at"], rows));
  if (serverFailure !== undefined && !hasListener(target)) out.note(oneLine(`Warning: ${withAdvice(serverFailure)}.`));
  if (failure !== undefined) out.note(oneLine(`The space's own publications are not listed: ${failure.message}.`));
  else if (isUserSpace(target) && !hasOperatorCredentials(target))
    out.note("Only the operator can list the space's own publications.");
  else if (rows.length === 0) out.note("Nothing is published. See: cotal agent publish --help");
}

async function unpublish({ out, target }: Invocation<object>, name = ""): Promise<void> {
  const { value: existed, failure } = ID_TOKEN.test(name) ? await dropPublication(target(), name) : {};
  if (existed !== true) {
    if (failure !== undefined && failure.code !== ErrorCode.PermissionDenied) throw failure;
    const place = hasOperatorCredentials(target()) ? "" : " in this state directory";
    throw notExecuted(
      ErrorCode.NotFound,
      `nothing is published as ${name}${place}`,
      "list the names with cotal agent published",
    );
  }
  out.item({ kind: "publication", name, deleted: true }, `Unpublished ${name}.`);
  if (failure !== undefined)
    out.note(oneLine(`Warning: the space's own publications are unchanged: ${failure.message}.`));
}
