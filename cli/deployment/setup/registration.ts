/** Creates the webhooks and the OAuth2 application, which needs the token of the repositories' owner. */
import { isDeepStrictEqual } from "node:util";
import { isSameName } from "../../../shared/changes/forge/forge.ts";
import { ForgeError } from "../../../shared/changes/forge/http.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { Output } from "../../core/output/output.ts";
import type { EnvFile } from "../env-file.ts";
import type { Answers, Webhook } from "./answers.ts";
import { type Account, type Site, issuerOf } from "./forge.ts";

/** Gitea accepts any port in a loopback address. */
const LOGIN_REDIRECT = "http://127.0.0.1/callback";
const GITEA_SCOPES = "openid,offline_access,profile,email,groups";
/** The rule of `.env.example`, which admits nobody. */
const EXAMPLE_CLAIMS = "email=*@example.invalid";

const ownerOf = (repository: string): string => repository.split("/")[0] ?? "";
const organisationHooks = (repository: string): string => `/orgs/${ownerOf(repository)}/hooks`;
const repositoryHooks = (repository: string): string => `/repos/${repository}/hooks`;

function redirectUris({ consoleUrl }: Answers): string[] {
  return consoleUrl ? [LOGIN_REDIRECT, `${consoleUrl}/callback`] : [LOGIN_REDIRECT];
}

function webhookOf({ webhooks }: Answers, repository: string): Webhook | undefined {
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
    "set COTAL_IDP_ISSUER and COTAL_IDP_AUDIENCE in .env, as docs/operations/identity-providers.md describes",
  );
}

export function needsRegistration(answers: Answers, env: EnvFile): boolean {
  const lacksWebhook = answers.repositories.some(({ name }) => webhookOf(answers, name)?.url !== answers.webhookUrl);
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
    const { webhooks, organisations } = await registerWebhooks(registration, answers);
    const application = await registerApplication(registration, answers, organisations);
    return { ...answers, webhooks, application };
  } catch (thrown) {
    if (!(thrown instanceof ForgeError) || thrown.code === ErrorCode.Unavailable) throw thrown;
    const scopes =
      registration.site.kind === "gitea"
        ? "write:organization, write:repository and write:user"
        : "admin:org_hook and admin:repo_hook";
    const next = `pass --admin-token-file with a token of the repositories' owner that has the scopes ${scopes}`;
    throw notExecuted(thrown.code, thrown.message, next);
  }
}

/** One webhook serves all repositories of an organisation. `organisations` is empty if a person owns a repository. */
async function registerWebhooks({ owner, secret, out }: Registration, answers: Answers) {
  const webhooks: Webhook[] = [];
  const owners = new Map<string, boolean>();
  for (const { name } of answers.repositories) {
    const isOrganisation = owners.get(ownerOf(name)) ?? (await owner.isOrganisation(ownerOf(name)));
    owners.set(ownerOf(name), isOrganisation);
    const path = isOrganisation ? organisationHooks(name) : repositoryHooks(name);
    if (webhooks.some((done) => isSameName(done.path, path))) continue;
    const earlier = webhookOf(answers, name);
    const webhook = await owner.ensureWebhook(path, answers.webhookUrl, secret, earlier);
    webhooks.push(webhook);
    const verb = webhook.id === earlier?.id ? "Found" : "Created";
    out.lines(`${verb} the webhook of ${isOrganisation ? ownerOf(name) : name}, which calls ${webhook.url}.`);
  }
  return { webhooks, organisations: [...owners.values()].every(Boolean) ? [...owners.keys()] : [] };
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
