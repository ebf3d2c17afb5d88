/** Creates the webhooks and the OAuth2 application, which needs the token of an admin of the repositories. */
import { isDeepStrictEqual } from "node:util";
import { ForgeError } from "../../forge/http.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { isSameName } from "../../../shared/workflows/contract/forge-events.ts";
import type { Output } from "../../../cli/core/output/output.ts";
import type { EnvFile } from "../../../cli/deployment/env-file.ts";
import { type Answers, OPERATOR_CLI, type Webhook } from "../../../cli/deployment/setup/answers.ts";
import { type Account, type Site, type WantedWebhook, issuerOf } from "./forge.ts";
import { REVIEW_TRIGGER_NAME } from "./interview.ts";

/** Gitea accepts any port in a loopback address. */
const LOGIN_REDIRECT = "http://127.0.0.1/callback";
const GITEA_SCOPES = "openid,offline_access,profile,email,groups";
/** The rule of `.env.example`, which admits nobody. */
const EXAMPLE_CLAIMS = "email=*@example.invalid";

const ownerOf = (repository: string): string => repository.split("/")[0] ?? "";
const organisationHooks = (repository: string): string => `/orgs/${ownerOf(repository)}/hooks`;
const repositoryHooks = (repository: string): string => `/repos/${repository}/hooks`;

/** `acme` for `/orgs/acme/hooks`, and `acme/shop` for `/repos/acme/shop/hooks`. */
const holderOf = ({ path }: Webhook): string => path.split("/").slice(2, -1).join("/");

function redirectUris({ consoleUrl }: Answers): string[] {
  return consoleUrl ? [LOGIN_REDIRECT, `${consoleUrl}/callback`] : [LOGIN_REDIRECT];
}

function webhookOf(webhooks: readonly Webhook[], repository: string): Webhook | undefined {
  const paths = [organisationHooks(repository), repositoryHooks(repository)];
  return webhooks.find(({ path }) => paths.some((other) => isSameName(path, other)));
}

/** An identity provider that the operator has configured is left alone. */
function managesApplication({ application }: Answers, env: EnvFile): boolean {
  return [undefined, application?.clientId].includes(env.get("COTAL_IDP_AUDIENCE"));
}

export function assertHasProvider({ kind, url }: Site, env: EnvFile): void {
  if (env.get("COTAL_IDP_ISSUER") !== undefined && env.get("COTAL_IDP_AUDIENCE") !== undefined) return;
  if (kind === "gitea" && url.startsWith("https:") && env.get("COTAL_IDP_ISSUER") === undefined) return;
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    "people need an identity provider, and set-up can register Cotal only at a Gitea with HTTPS",
    "set COTAL_IDP_ISSUER and COTAL_IDP_AUDIENCE in .env, as docs/operate/identity-providers.md describes",
  );
}

export function needsRegistration(answers: Answers, env: EnvFile): boolean {
  const { repositories, webhooks, webhookUrl, reviewWebhooks = [], reviewUrl } = answers;
  const lacksWebhook = repositories.some(
    ({ name }) => webhookOf(webhooks, name)?.url !== webhookUrl || webhookOf(reviewWebhooks, name)?.url !== reviewUrl,
  );
  const isCurrent = isDeepStrictEqual(answers.application?.redirectUris, redirectUris(answers));
  return lacksWebhook || (managesApplication(answers, env) && (!isCurrent || !env.get("COTAL_IDP_AUDIENCE")));
}

type Registration = {
  readonly site: Site;
  readonly owner: Account;
  readonly env: EnvFile;
  readonly secret: string;
  readonly out: Output;
};

/** Returns the answers with what now exists on the forge, and puts the sign-in settings in `env`. */
export async function register(registration: Registration, answers: Answers): Promise<Answers> {
  try {
    const { paths, organisations } = await placeWebhooks(registration, answers);
    const tasks = paths.map((path) => ({ path, url: answers.webhookUrl, purpose: "tasks" as const }));
    const webhooks = await ensureWebhooks(registration, tasks, answers.webhooks);
    const reviewWebhooks = await registerReviews(registration, answers, paths);
    const application = await registerApplication(registration, answers, organisations);
    return { ...answers, webhooks, reviewWebhooks, application };
  } catch (thrown) {
    if (!(thrown instanceof ForgeError) || thrown.code === ErrorCode.Unavailable) throw thrown;
    const scopes =
      registration.site.kind === "gitea"
        ? "read:organization, write:repository and write:user (and write:organization for an organisation's webhook)"
        : "admin:repo_hook (or admin:org_hook for an organisation's webhook)";
    const next = `pass --admin-token-file with a token of the repositories' admin that has the scopes ${scopes}`;
    throw notExecuted(thrown.code, thrown.message, next);
  }
}

/** Returns the API's lists that must have a webhook. `organisations` is empty if a person owns a repository. */
async function placeWebhooks({ owner }: Registration, { repositories, webhooks }: Answers) {
  const paths: string[] = [];
  const owners = new Map<string, boolean>();
  for (const { name } of repositories) {
    const isOrganisation = owners.get(ownerOf(name)) ?? (await owner.isOrganisation(ownerOf(name)));
    owners.set(ownerOf(name), isOrganisation);
    const path =
      webhookOf(webhooks, name)?.path ??
      (isOrganisation && (await mayShareWebhook(owner, webhooks, name))
        ? organisationHooks(name)
        : repositoryHooks(name));
    if (!paths.some((other) => isSameName(other, path))) paths.push(path);
  }
  return { paths, organisations: [...owners.values()].every(Boolean) ? [...owners.keys()] : [] };
}

/** An organisation's webhook serves all its repositories, so one that has its own would send each event twice. */
async function mayShareWebhook(account: Account, existing: readonly Webhook[], repository: string): Promise<boolean> {
  const prefix = `/repos/${ownerOf(repository)}/`.toLowerCase();
  if (existing.some(({ path }) => path.toLowerCase().startsWith(prefix))) return false;
  return account.mayListWebhooks(organisationHooks(repository));
}

async function ensureWebhooks(
  { owner, secret, out }: Registration,
  wanted: readonly WantedWebhook[],
  existing: readonly Webhook[],
): Promise<Webhook[]> {
  const webhooks: Webhook[] = [];
  for (const each of wanted) {
    const earlier = existing.find(({ path }) => isSameName(path, each.path));
    const webhook = await owner.ensureWebhook(each, secret, earlier);
    webhooks.push(webhook);
    const verb = webhook.id === earlier?.id ? "Found" : "Created";
    out.lines(`${verb} the webhook of ${holderOf(webhook)}, which calls ${webhook.url}.`);
  }
  return webhooks;
}

async function registerReviews(
  registration: Registration,
  { reviewUrl: url, reviewWebhooks: existing = [] }: Answers,
  paths: readonly string[],
): Promise<Webhook[] | undefined> {
  const { owner, out } = registration;
  if (url !== undefined) {
    const wanted = paths.map((path) => ({ path, url, purpose: "reviews" as const }));
    return ensureWebhooks(registration, wanted, existing);
  }
  for (const webhook of existing) {
    await owner.deleteWebhook(webhook);
    out.lines(`Deleted the webhook of ${holderOf(webhook)}, which called ${webhook.url}.`);
  }
  if (existing.length > 0)
    out.lines(`To delete the unused trigger too: ${OPERATOR_CLI} run trigger delete ${REVIEW_TRIGGER_NAME}`);
  return undefined;
}

async function registerApplication(
  { site, owner, env, out }: Registration,
  answers: Answers,
  organisations: readonly string[],
): Promise<Answers["application"]> {
  if (!managesApplication(answers, env)) return undefined;
  const [name, uris] = [`Cotal at ${answers.host}`, redirectUris(answers)];
  const clientId = await owner.ensureApplication(name, uris, answers.application?.clientId);
  env.set("COTAL_IDP_ISSUER", await issuerOf(site));
  env.set("COTAL_IDP_AUDIENCE", clientId);
  env.setDefault("COTAL_IDP_SCOPES", GITEA_SCOPES);
  const hasRule = (env.get("COTAL_IDP_REQUIRED_CLAIMS") ?? EXAMPLE_CLAIMS) !== EXAMPLE_CLAIMS;
  // Gitea lists a person's organisations in lower case.
  const rule = organisations.length === 0 ? "" : `groups=${organisations.join("|").toLowerCase()}`;
  if (!hasRule) env.set("COTAL_IDP_REQUIRED_CLAIMS", rule);
  if (!hasRule && rule === "") env.setDefault("COTAL_AUTH_POLICY", "granted");
  out.lines(`Registered the OAuth2 application "${name}", with which people sign in.`);
  return { clientId, redirectUris: uris };
}
