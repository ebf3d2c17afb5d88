/** What set-up reads and creates through the API of Gitea or GitHub. Every write is safe to repeat. */
import { rootCertificates } from "node:tls";
import { z } from "zod";
import type { ForgeKind } from "../../contract/forge.ts";
import { apiUrl, detectForge } from "../../forge/address.ts";
import { listOf } from "../../forge/forge.ts";
import { Api, ForgeError, send, unlessStatus } from "../../forge/http.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { isSameName } from "../../../shared/workflows/contract/forge-events.ts";
import type { Webhook } from "../../../cli/deployment/setup/answers.ts";

const PATIENCE = { signal: new AbortController().signal, failsIfLimited: true };
const LABEL_FIELDS = { color: "5319e7", description: "Cotal's agents work on this issue" };

const Repository = z.object({
  permissions: z.object({ push: z.boolean(), pull: z.boolean().optional() }).optional(),
});
const Hook = z.object({ id: z.number(), active: z.boolean(), config: z.object({ url: z.string().optional() }) });
const Application = z.object({ id: z.number(), name: z.string(), client_id: z.string() });

/** On Gitea, `pull_request` would include comments and labels. */
const EVENTS = {
  tasks: { github: ["issues"], gitea: ["issues"] },
  reviews: { github: ["pull_request", "merge_group"], gitea: ["pull_request_only", "pull_request_sync"] },
} as const;

export type WantedWebhook = Pick<Webhook, "path" | "url"> & { readonly purpose: keyof typeof EVENTS };

export type Site = { readonly url: string; readonly kind: ForgeKind; readonly ca: string };

/** `authorities` are trusted besides the public ones. */
export async function findSite(url: string, authorities: readonly string[]): Promise<Site> {
  const ca = [...authorities, ...rootCertificates].join("\n");
  const kind = await detectForge(url, PATIENCE.signal, ca).catch((thrown: unknown) => {
    if (!(thrown instanceof ForgeError)) throw thrown;
    const next = "check that a container can reach this address; for a private certificate authority, pass --ca-file";
    throw notExecuted(ErrorCode.Unavailable, thrown.message, next);
  });
  if (kind !== undefined) return { url, kind, ca };
  throw notExecuted(ErrorCode.FailedPrecondition, `${url} is neither Gitea nor GitHub`, "correct --forge");
}

/** Returns the `iss` claim of Gitea's ID tokens. */
export async function issuerOf({ url, ca }: Site): Promise<string> {
  const { text } = await send(new URL(`${url}/.well-known/openid-configuration`), PATIENCE, ca);
  const issuer = z.object({ issuer: z.url() }).safeParse(parseJson(text)).data?.issuer;
  if (issuer !== undefined) return issuer;
  throw notExecuted(ErrorCode.FailedPrecondition, `${url} offers no sign-in`, "enable OAuth2 in Gitea's settings");
}

/** The forge, as the account of one token sees it. */
export class Account {
  readonly #site: Site;
  readonly #api: Api;

  constructor(site: Site, token: string) {
    this.#site = site;
    this.#api = new Api({ url: apiUrl(site.url, site.kind), authorization: () => `Bearer ${token}`, ca: site.ca });
  }

  #call<T>(method: string, path: string, shape: z.ZodType<T>, body?: object): Promise<T> {
    return this.#api.call(PATIENCE, method, path, shape, body);
  }

  /** Throws if this account may not push. Returns `unknown` if the forge does not say. */
  async checkPushAccess(name: string): Promise<"allowed" | "unknown"> {
    const found = await this.#call("GET", `/repos/${name}`, Repository).catch(unlessStatus(404));
    if (found?.permissions?.push === true) return "allowed";
    // For the token of an app, GitHub lists no permissions, or denies even the read that has just succeeded.
    const isApp = this.#site.kind === "github" && found?.permissions?.pull === false;
    if (found !== undefined && (found.permissions === undefined || isApp)) return "unknown";
    throw notExecuted(
      ErrorCode.PermissionDenied,
      `Cotal's account ${found === undefined ? "cannot see" : "may not push to"} ${name}`,
      "check the name, and give the account write access to the repository",
    );
  }

  /** Returns `undefined` if this account sees no such user. */
  async userId(login: string): Promise<string | undefined> {
    const user = await this.#call("GET", `/users/${login}`, z.object({ id: z.number() })).catch(unlessStatus(404));
    return user && String(user.id);
  }

  async isOrganisation(owner: string): Promise<boolean> {
    return (await this.#call("GET", `/orgs/${owner}`, z.object({})).catch(unlessStatus(404))) !== undefined;
  }

  /** GitHub answers with 404, and Gitea with 403, unless this account owns the organisation. */
  async mayListWebhooks(path: string): Promise<boolean> {
    return (await this.#call("GET", path, listOf(Hook)).catch(unlessStatus(403, 404))) !== undefined;
  }

  async deleteWebhook({ path, id }: Webhook): Promise<void> {
    await this.#call("DELETE", `${path}/${id}`, z.unknown()).catch(async (thrown: unknown) => {
      unlessStatus(404)(thrown);
      // GitHub also answers with 404 if this account may not delete it. The list then fails too.
      await this.#call("GET", path, listOf(Hook));
    });
  }

  /** Returns whether it created the label. */
  async ensureLabel(repository: string, name: string): Promise<boolean> {
    const path = `/repos/${repository}/labels`;
    const labels = await this.#api.list(PATIENCE, path, listOf(z.object({ name: z.string() })));
    if (labels.some((label) => isSameName(label.name, name))) return false;
    await this.#call("POST", path, z.unknown(), { name, ...LABEL_FIELDS });
    return true;
  }

  /**
   * Leaves one webhook for `url`, and returns it. A forge does not show a webhook's secret, and Gitea cannot change it, so
   * any other than `earlier` is replaced.
   */
  async ensureWebhook({ path, url, purpose }: WantedWebhook, secret: string, earlier?: Webhook): Promise<Webhook> {
    const listed = await this.#api.list(PATIENCE, path, listOf(Hook));
    const own = listed.filter(({ id, config }) => config.url === url || id === earlier?.id);
    const kept = own.find(({ id, active, config }) => id === earlier?.id && active && config.url === url);
    // GitHub refuses a second webhook with the same URL, so the old ones go first.
    for (const { id } of own.filter((hook) => hook !== kept)) await this.#call("DELETE", `${path}/${id}`, z.unknown());
    const type = this.#site.kind === "gitea" ? { type: "gitea" } : { name: "web" };
    const events = EVENTS[purpose][this.#site.kind];
    const fields = { ...type, active: true, events, config: { url, content_type: "json", secret } };
    return { path, url, id: (kept ?? (await this.#call("POST", path, Hook, fields))).id };
  }

  /** Creates or updates this account's OAuth2 application on Gitea, and returns its client ID. */
  async ensureApplication(name: string, redirectUris: readonly string[], clientId?: string): Promise<string> {
    const path = "/user/applications/oauth2";
    const listed = await this.#api.list(PATIENCE, path, listOf(Application));
    const own = listed.find((each) => (clientId === undefined ? each.name === name : each.client_id === clientId));
    const fields = { name, redirect_uris: redirectUris, confidential_client: false };
    const [method, target] = own === undefined ? ["POST", path] : ["PATCH", `${path}/${own.id}`];
    return (await this.#call(method, target, Application, fields)).client_id;
  }
}
