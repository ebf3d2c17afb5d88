/**
 * Chooses the remote, the forge and the credential for a repository of the workspace.
 *
 * Invariant: a credential goes only to the server that it was stored for. A remote's URL, which agents can change,
 * never decides where the token file's content goes.
 */
import type { ForgeKind } from "../../contract/forge.ts";
import { apiUrl, detectForge, isGitHubCloud } from "../../forge/address.ts";
import { Forge } from "../../forge/forge.ts";
import { Api, type ApiSettings, type Patience, unlessStatus } from "../../forge/http.ts";
import { realPath } from "../../../shared/agents/sandbox/mounts.ts";
import { type Address, addressOf } from "../../../shared/workflows/contract/repository-names.ts";
import { parseAssignments } from "../processes/git-output.ts";
import { type Git, type GitOptions, unlessGitFails } from "../processes/git.ts";
import type { RunProcess } from "../processes/processes.ts";
import { Mirror } from "./mirror.ts";
import { ownUpstream } from "./own-remotes.ts";
import { type ForgeSettings, TokenFileError, readAuthorities, readToken, refusal } from "./settings.ts";
import type { Upstream } from "./upstream.ts";
import type { ReadVariables } from "../../../services/manager/variables.ts";

/** Passed on only if agents run as the manager's user, because a repository's settings could reveal them to agents. */
const LOGIN_VARIABLES = [
  "SSH_AUTH_SOCK",
  "GIT_SSH_COMMAND",
  "DBUS_SESSION_BUS_ADDRESS",
  "GH_TOKEN",
  "GITHUB_TOKEN",
  "GH_ENTERPRISE_TOKEN",
  "GH_HOST",
  "GH_CONFIG_DIR",
];

type Settings = ForgeSettings & {
  readonly data: string;
  readonly workspace: string;
  readonly variables: ReadVariables;
  /** Whether agents have their own OS users. */
  readonly isolatesAgents: boolean;
  readonly onRequest: ApiSettings["onResult"];
};
export type Problem = { readonly message: string; readonly next: string };

export class Remotes {
  readonly settings: Settings;
  /** The options with which Git and `gh` sign in as the user. */
  readonly login: GitOptions;
  /** What `cotal doctor` reports, by its subject. */
  readonly problems = new Map<string, readonly Problem[]>();
  readonly #git: Git;
  readonly #mirror: Mirror | undefined;
  readonly #kinds = new Map<string, ForgeKind>();
  readonly #authorizations = new Map<string, () => string>();
  readonly #apis = new Map<string, Api>();

  constructor(settings: Settings, git: Git, run: RunProcess) {
    const { repository, isolatesAgents, forgeCaFile } = settings;
    this.settings = settings;
    this.login = isolatesAgents
      ? {}
      : { variables: LOGIN_VARIABLES, env: { ...(forgeCaFile && { GIT_SSL_CAINFO: forgeCaFile }) } };
    this.#git = git;
    this.#mirror = repository === undefined ? undefined : new Mirror({ ...settings, repository }, git, run);
  }

  /** Whether this is the clone of `COTAL_MANAGER_REPOSITORY`. */
  isShared(repository: string): boolean {
    return this.#mirror !== undefined && realPath(repository) === realPath(this.settings.workspace);
  }

  /** Clones `COTAL_MANAGER_REPOSITORY`, if that is set and the workspace is empty. */
  async prepare(): Promise<void> {
    if (this.#mirror === undefined) return;
    await this.#checkToken();
    await this.#mirror.clone();
  }

  /** Returns the branch that a new worktree starts from. */
  targetOf(repository: string): Promise<string | undefined> {
    return this.#mirror && this.isShared(repository) ? this.#mirror.branch() : this.#git.currentBranch(repository);
  }

  async upstream(repository: string, target: string, signal?: AbortSignal): Promise<Upstream> {
    if (this.#mirror && this.isShared(repository)) return this.#mirror.upstream(target);
    return ownUpstream(this.#git, repository, target, { ...this.login, signal });
  }

  /** Returns `undefined` if the server is neither GitHub nor Gitea. Throws if there is no credential for it. */
  async forge(repository: string, url: string, patience: Patience): Promise<Forge | undefined> {
    const { forgeUrl, forgeTokenFile, isolatesAgents, onRequest } = this.settings;
    const isShared = this.isShared(repository);
    // The manager would otherwise send requests to an address that an agent chose.
    const found = isolatesAgents && !isShared ? undefined : addressOf(url);
    if (found === undefined) return undefined;
    const named = forgeUrl && new URL(forgeUrl).href.replace(/\/+$/, "");
    const site = named && found.isSsh && new URL(named).hostname === new URL(found.site).hostname ? named : found.site;
    const isNamed = isShared || site === named;
    const ca = readAuthorities(
      this.settings.forgeCaFile ?? (isShared ? undefined : await this.#ownCaFile(repository, site)),
    );
    const kind =
      this.settings.forge ??
      this.#kinds.get(site) ??
      // An SSH host need not have a web server.
      (await detectForge(site, patience.signal, ca).catch(unlessStatus(...(found.isSsh && !isNamed ? [0] : []))));
    if (kind === undefined) return undefined;
    this.#kinds.set(site, kind);
    const address = { ...found, site };
    const key = `${isShared} ${site} ${ca}`;
    if (isNamed && forgeTokenFile !== undefined)
      this.#authorizations.set(key, () => `Bearer ${readToken(forgeTokenFile)}`);
    else {
      const own = isShared ? undefined : await this.#ownLogin(repository, url, address, kind);
      if (own === undefined) throw refusal(`the manager has no sign-in for ${site}`, signInAdvice(kind, isShared));
      this.#authorizations.set(key, () => own);
    }
    const authorization = (): string => this.#authorizations.get(key)?.() ?? "";
    const api = this.#apis.get(key) ?? new Api({ url: apiUrl(site, kind), authorization, ca, onResult: onRequest });
    this.#apis.set(key, api);
    return new Forge(api, kind, address, patience);
  }

  async #checkToken(): Promise<void> {
    const { forgeTokenFile: file, isolatesAgents } = this.settings;
    if (file === undefined) return;
    readToken(file);
    if (isolatesAgents && (await this.#git.program("/", ["test", "-r", file], { isQuery: true })) !== undefined)
      throw new TokenFileError(
        `agents can read the forge's token in ${file}`,
        "give the file mode 600, and replace the token",
      );
  }

  async #ownCaFile(repository: string, site: string): Promise<string | undefined> {
    const query = ["config", "--type=path", "--get-urlmatch", "http.sslCAInfo", site];
    return this.settings.variables().env["GIT_SSL_CAINFO"] || (await this.#git.query(repository, query)) || undefined;
  }

  async #ownLogin(
    repository: string,
    url: string,
    { site, isSsh }: Address,
    kind: ForgeKind,
  ): Promise<string | undefined> {
    const token = kind === "github" ? await this.#gitHubToken(site) : undefined;
    if (token !== undefined && /^[!-~]+$/.test(token)) return `Bearer ${token}`;
    const options = {
      ...this.login,
      settings: ["credential.interactive=false"],
      input: `url=${isSsh ? site : new URL(url).href}\n\n`,
    };
    const stored = await this.#git.run(repository, ["credential", "fill"], options).catch(unlessGitFails);
    const credential = parseAssignments(stored ?? "");
    const [user, password] = [credential.get("username"), credential.get("password")];
    return password === undefined ? undefined : `Basic ${Buffer.from(`${user}:${password}`).toString("base64")}`;
  }

  async #gitHubToken(site: string): Promise<string | undefined> {
    const { host } = new URL(site);
    const { GH_HOST, GH_TOKEN, GITHUB_TOKEN, GH_ENTERPRISE_TOKEN } = this.settings.variables().env;
    const given = isGitHubCloud(site) ? GH_TOKEN || GITHUB_TOKEN : GH_ENTERPRISE_TOKEN;
    if (given && ["github.com", GH_HOST].includes(host)) return given.trim();
    // Given those variables, `gh` would return them for any host.
    const variables = ["GH_CONFIG_DIR", "DBUS_SESSION_BUS_ADDRESS"];
    return this.#git.program("/", ["gh", "auth", "token", "--hostname", host], { variables }).catch(unlessGitFails);
  }
}

function signInAdvice(kind: ForgeKind, isShared: boolean): string {
  if (isShared) return "set COTAL_MANAGER_FORGE_TOKEN_FILE";
  const own = kind === "github" ? "run gh auth login" : "store a token in Git's credential helper";
  return `${own}, or restart the space with COTAL_MANAGER_FORGE_URL and COTAL_MANAGER_FORGE_TOKEN_FILE`;
}
