/** Combines the options, the earlier answers and the operator's replies. It writes nothing. */
import { isSameName } from "../../../shared/workflows/contract/forge-events.ts";
import { addressOf } from "../../../shared/workflows/contract/repository-names.ts";
import { UsageError } from "../../../cli/core/exit.ts";
import type { Checkout } from "../../../cli/deployment/checkout.ts";
import type { EnvFile } from "../../../cli/deployment/env-file.ts";
import {
  type Answers,
  FILES,
  type Manager,
  type Repository,
  managersOf,
  readAnswers,
  slugOf,
} from "../../../cli/deployment/setup/answers.ts";
import { DEFAULTS, type Scoped, type SetupOptions, parse } from "./options.ts";
import { declaresTests, personaFile, withAgent, withTests } from "./personas.ts";
import { NO_TERMINAL, type Questions } from "./questions.ts";

export type Interview = {
  readonly checkout: Checkout;
  readonly env: EnvFile;
  readonly options: SetupOptions;
  readonly questions: Questions;
  /** Throws if the token may not push. It is called early, so that a mistake wastes few answers. */
  readonly checkAccess: (forge: string, repository: string, token: string) => Promise<void>;
};

/** A manager with the contents of its files. `files` has those in its persona folder, by their path. */
type ManagerPlan = Manager & { readonly token: string; readonly files: ReadonlyMap<string, string> };

export type Plan = {
  readonly answers: Answers;
  readonly managers: readonly ManagerPlan[];
  /** Empty unless a new one was given. */
  readonly notifyUrl: string;
  readonly alertUrl: string;
};

const DEFAULT_TRIGGERS_PORT = "7780";
export const TRIGGER_NAME = "do";
export const REVIEW_TRIGGER_NAME = "review";

export async function interview(context: Interview): Promise<Plan> {
  const { checkout, env, options, questions } = context;
  const earlier = readAnswers(checkout);
  // The repository of a deployment that was made by hand.
  const existing = addressOf(env.get("COTAL_MANAGER_REPOSITORY") ?? "");
  const knownForge = earlier?.forge ?? existing?.site;
  if (knownForge !== undefined && (options.forge ?? knownForge) !== knownForge) {
    throw new UsageError(`this deployment works with ${knownForge}`, {
      next: "use another checkout for another forge",
    });
  }
  const forge =
    knownForge ??
    options.forge ??
    (await questions.ask({ text: "Address of your Gitea or GitHub", flag: "--forge", parse: parse.forge }));
  const known = earlier?.repositories ?? (existing ? [{ name: `${existing.owner}/${existing.name}` }] : []);
  const repositories = await chooseRepositories(context, known);
  const managers = await planManagers(context, forge, managersOf(repositories));
  const logins =
    options.member ??
    earlier?.members.map(({ login }) => login) ??
    (await questions.ask({ text: "Who may start and approve tasks", flag: "--member", parse: parse.members }));

  const answer = async (
    key: "host" | "label" | "budget" | "retention" | "webhookUrl",
    text: string,
    fallback?: string,
  ) =>
    options[key] ??
    earlier?.[key] ??
    questions.ask({ text, flag: key === "webhookUrl" ? "--webhook-url" : `--${key}`, fallback, parse: parse[key] });
  const listener = `http://127.0.0.1:${env.get("COTAL_TRIGGERS_PORT") ?? DEFAULT_TRIGGERS_PORT}/${TRIGGER_NAME}`;
  // Optional things are offered only once.
  const { ask: offer } = earlier === undefined ? questions : NO_TERMINAL;
  const secretUrl = async (file: string | undefined, flag: string, text: string): Promise<string> =>
    file === undefined
      ? offer({ text: `${text} (optional)`, flag, fallback: "", isSecret: true, parse: parse.secretUrl })
      : parse.secretUrl(readGivenFile(checkout, flag, file));
  const required: Answers = {
    ...earlier,
    forge,
    repositories,
    members: [...new Set(logins)].map((login) => ({ login })),
    host: await answer("host", "Name by which people reach this machine"),
    webhookUrl: await answer("webhookUrl", "URL at which the forge reaches the trigger", listener),
    label: await answer("label", "Label that starts a task", DEFAULTS.label),
    budget: await answer("budget", "Budget of each task", DEFAULTS.budget),
    // A retention deletes older runs at once, so a space that has some gets none by default.
    retention: await answer("retention", "How long to keep finished tasks", existing ? undefined : DEFAULTS.retention),
    consoleUrl:
      options.consoleUrl ??
      earlier?.consoleUrl ??
      (await offer({
        text: "HTTPS address of a proxy for the web console (optional)",
        flag: "--console-url",
        fallback: env.get("COTAL_CONSOLE_URL") ?? "",
        parse: parse.consoleUrl,
      })),
    webhooks: checkout.has(FILES.webhookSecret) ? (earlier?.webhooks ?? []) : [],
    reviewWebhooks: checkout.has(FILES.webhookSecret) ? earlier?.reviewWebhooks : undefined,
  };
  const answers = { ...required, reviewUrl: await chooseReviewUrl(context, required.webhookUrl, earlier) };
  const notifyUrl = await secretUrl(options.notifyUrlFile, "--notify-url-file", "Chat webhook URL for notifications");
  const alertUrl = await secretUrl(options.alertUrlFile, "--alert-url-file", "Webhook URL for alerts");
  return { answers, managers, notifyUrl, alertUrl };
}

/** Returns `undefined` unless pull requests are to be reviewed. That is offered only once. */
async function chooseReviewUrl(
  { options, questions }: Interview,
  webhookUrl: string,
  earlier: Answers | undefined,
): Promise<string | undefined> {
  const text = "Also review each pull request of a member, which uses the reviewer's key (yes or no)";
  const offer = { text, flag: "--review", fallback: "no", parse: parse.yesOrNo };
  const hasUrl = (options.reviewWebhookUrl ?? earlier?.reviewUrl) !== undefined;
  const isWanted = options.review ?? (hasUrl || (earlier === undefined && (await questions.ask(offer))));
  if (!isWanted) return undefined;
  const known = options.reviewWebhookUrl ?? (webhookUrl === earlier?.webhookUrl ? earlier.reviewUrl : undefined);
  if (known !== undefined) return known;
  if (webhookUrl.endsWith(`/${TRIGGER_NAME}`)) return new URL(REVIEW_TRIGGER_NAME, webhookUrl).href;
  const question = { text: "URL at which the forge reaches the trigger review", flag: "--review-webhook-url" };
  return questions.ask({ ...question, parse: parse.reviewUrl });
}

export function readGivenFile(checkout: Checkout, flag: string, path: string): string {
  const file = checkout.fromHostPath(path);
  const text = file === undefined ? undefined : checkout.read(file)?.trim();
  if (text) return text;
  throw new UsageError(`${flag}: ${path} is empty, or is not a file in ${checkout.hostRoot}`, {
    next: "put it there, because set-up runs in a container that sees only the checkout",
  });
}

/** A value for this repository wins over one for all. */
function valueFor(name: string, values: readonly Scoped[] = []): string | undefined {
  const own = values.findLast(({ repository }) => isSameName(repository, name));
  return (own ?? values.findLast(({ repository }) => repository === undefined))?.value;
}

async function chooseRepositories(
  { options, questions }: Interview,
  known: readonly Repository[],
): Promise<Repository[]> {
  const question = {
    text: "Repositories, such as acme/shop,acme/billing",
    flag: "--repository",
    parse: parse.repositories,
  };
  const all = [...known];
  for (const name of options.repository ?? (known.length === 0 ? await questions.ask(question) : [])) {
    const similar = all.find((other) => slugOf(other.name) === slugOf(name));
    if (similar === undefined) all.push({ name });
    else if (!isSameName(similar.name, name)) {
      throw new UsageError(`the managers of ${similar.name} and ${name} would have the same name`, {
        next: "omit one",
      });
    }
  }

  const { tokenFile, coder, reviewer, test, baseImage, packages, branch, removeRepository: removed = [] } = options;
  const scoped = [tokenFile, coder, reviewer, test, baseImage, packages, branch].flatMap((values) => values ?? []);
  for (const name of [...removed, ...scoped.flatMap(({ repository }) => repository ?? [])]) {
    if (all.some((other) => isSameName(other.name, name))) continue;
    throw new UsageError(`${name} is not one of the repositories`, { next: "correct it, or add it with --repository" });
  }
  const isRemoved = (name: string | undefined): boolean => removed.some((other) => isSameName(name, other));
  if (isRemoved(all[0]?.name)) {
    throw new UsageError("the first repository cannot be removed", { next: "delete its label on the forge instead" });
  }
  return all
    .filter(({ name }) => !isRemoved(name))
    .map(({ name, ...earlier }) => ({
      name,
      baseImage: valueFor(name, baseImage) ?? earlier.baseImage,
      packages: valueFor(name, packages) ?? earlier.packages,
      branch: valueFor(name, branch) ?? earlier.branch,
    }));
}

/** A new repository starts with the first one's token and personas. */
async function planManagers(context: Interview, forge: string, managers: readonly Manager[]): Promise<ManagerPlan[]> {
  const { checkout, options, questions } = context;
  const plans: ManagerPlan[] = [];
  for (const manager of managers) {
    const { name, personas } = manager;
    const [first] = plans;
    const token = await chooseToken(context, manager, first);
    await context.checkAccess(forge, name, token);
    const files = new Map<string, string>();
    for (const job of ["coder", "reviewer"] as const) {
      const file = personaFile(personas, job);
      const text = checkout.read(file) ?? first?.files.get(personaFile(first.personas, job));
      const question = { text: `The ${job}'s program`, flag: `--${job}`, fallback: DEFAULTS[job], parse: parse.agent };
      const agent = valueFor(name, options[job]) ?? (text === undefined ? await questions.ask(question) : undefined);
      files.set(file, agent === undefined ? (text ?? "") : withAgent({ file, job, text }, agent));
    }

    const file = `${personas}/cotal.yaml`;
    const text = checkout.read(file) ?? "";
    const isNew = valueFor(name, options.test) === undefined && !declaresTests(file, text);
    const question = { text: `Command that tests ${name}`, flag: `--test ${name}=COMMAND`, parse: parse.test };
    const test = isNew ? await questions.ask(question) : valueFor(name, options.test);
    if (test !== undefined) files.set(file, withTests(file, text, test));
    plans.push({ ...manager, token, files });
  }
  return plans;
}

async function chooseToken(
  { checkout, options, questions }: Interview,
  manager: Manager,
  first?: ManagerPlan,
): Promise<string> {
  const file = valueFor(manager.name, options.tokenFile);
  if (file !== undefined) return parse.secret(readGivenFile(checkout, "--token-file", file));
  const question = {
    text: "Access token of Cotal's account",
    flag: "--token-file",
    isSecret: true,
    parse: parse.secret,
  };
  return checkout.read(manager.tokenFile)?.trim() || first?.token || questions.ask(question);
}
