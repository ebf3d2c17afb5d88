/** The issues and pull requests of one repository on GitHub or Gitea. Every write is safe to repeat. */
import { z } from "zod";
import { type IssueRef, MARKER, isSameName } from "../../shared/workflows/contract/forge-events.ts";
import type { Address } from "../../shared/workflows/contract/repository-names.ts";
import type { ForgeKind, Issue } from "../contract/forge.ts";
import { parseIssueUrl } from "../contract/run-subject.ts";
import { type Api, ForgeError, type Patience, unlessStatus } from "./http.ts";

export const Text = z
  .string()
  .nullish()
  .transform((text) => text ?? "");
/** Gitea sends `null` for some empty lists. */
export const listOf = <T>(item: z.ZodType<T>): z.ZodType<T[]> =>
  z
    .array(item)
    .nullable()
    .transform((all) => all ?? []);

/** A deleted account is `null`. */
export const User = z.object({ login: z.string(), type: Text }).nullish();
export const Comment = z.object({ id: z.number(), body: Text, user: User, html_url: Text });
const Label = z.object({ name: z.string() });
const ListedIssue = Comment.omit({ id: true }).extend({
  number: z.int(),
  title: Text,
  labels: listOf(Label),
  pull_request: z.unknown().optional(),
});
const Pull = z.object({
  number: z.int(),
  html_url: z.string(),
  title: Text,
  body: Text,
  state: z.string(),
  merged_at: Text,
  merge_commit_sha: Text,
  /** On GitHub, `null` while it is being computed. On Gitea, false then, and also for a draft. */
  mergeable: z.boolean().nullish(),
  user: User,
  head: z.object({ ref: Text, label: Text, sha: Text, repo: z.object({ owner: User, full_name: Text }).nullish() }),
  base: z.object({ ref: Text, sha: Text, repo: z.object({ full_name: Text }).nullish() }),
  /** Only on Gitea, where `base.sha` moves with the branch even after the merge. */
  merge_base: Text,
});
export type Pull = z.infer<typeof Pull>;
const Repository = z.object({
  full_name: z.string(),
  archived: z.boolean().optional(),
  has_pull_requests: z.boolean().optional(),
  permissions: z.object({ admin: z.boolean(), push: z.boolean(), pull: z.boolean() }).optional(),
  parent: z.object({ full_name: z.string() }).nullish(),
});

/** The two ends of a pull request. `fork` is the repository that has `branch`, if that is another one. */
export type Branches = {
  readonly base: string;
  readonly branch: string;
  readonly commit: string;
  readonly fork?: Pick<Address, "owner" | "name"> | undefined;
};

/** Compares no hosts, because the manager may know the forge by an internal name. */
export function isIssueOf(repository: string, { number, url }: IssueRef): boolean {
  const found = parseIssueUrl(url ?? "");
  return url === undefined || (isSameName(found?.repository, repository) && found?.number === number);
}

/** A fork that has been deleted has no name. */
export const isFromFork = ({ head, base }: Pull): boolean =>
  !isSameName(head.repo?.full_name, base.repo?.full_name ?? "");

export class Forge {
  readonly kind: ForgeKind;
  readonly address: Address;
  readonly #api: Api;
  readonly #patience: Patience;
  readonly #path: string;

  constructor(api: Api, kind: ForgeKind, address: Address, patience: Patience) {
    this.kind = kind;
    this.address = address;
    this.#api = api;
    this.#patience = patience;
    this.#path = `/repos/${address.owner}/${address.name}`;
  }

  /** `path` starts at the repository, as in `list` and `text`. */
  call<T>(method: string, path: string, shape: z.ZodType<T>, body?: object): Promise<T> {
    return this.#api.call(this.#patience, method, `${this.#path}${path}`, shape, body);
  }

  list<T>(path: string, shape: z.ZodType<T[]>): Promise<T[]> {
    return this.#api.list(this.#patience, `${this.#path}${path}`, shape);
  }

  /** Like `list`, for a path that does not belong to the repository. */
  listOnSite<T>(path: string, shape: z.ZodType<T[]>): Promise<T[]> {
    return this.#api.list(this.#patience, path, shape);
  }

  /** Only for GitHub. The query gets `$owner` and `$name`, and must select `repository`, which `shape` describes. */
  async query<T>(query: string, variables: object, shape: z.ZodType<T>): Promise<T> {
    const { owner, name } = this.address;
    const answer = z.object({ repository: shape });
    return (await this.#api.query(this.#patience, query, { owner, name, ...variables }, answer)).repository;
  }

  /** Returns `undefined` unless GitHub names the token's scopes, which it does only for classic and OAuth tokens. */
  async scopes(): Promise<string[] | undefined> {
    const listed = (await this.#api.headers(this.#patience, this.#path)).get("x-oauth-scopes");
    return listed ? listed.split(",").map((scope) => scope.trim()) : undefined;
  }

  text(path: string): Promise<string> {
    return this.#api.text(this.#patience, `${this.#path}${path}`);
  }

  repository({ owner, name }: Pick<Address, "owner" | "name"> = this.address): Promise<z.infer<typeof Repository>> {
    return this.#api.call(this.#patience, "GET", `/repos/${owner}/${name}`, Repository);
  }

  /** The repository may have been renamed since its address was configured. */
  async has(issue: IssueRef): Promise<boolean> {
    const { owner, name } = this.address;
    return isIssueOf(`${owner}/${name}`, issue) || isIssueOf((await this.repository()).full_name, issue);
  }

  /** Lists the open issues with a label, oldest first. */
  async issues(label: string): Promise<Issue[]> {
    const all = await this.list(`/issues?state=open&labels=${encodeURIComponent(label)}`, listOf(ListedIssue));
    // Both forges also list pull requests, and Gitea ignores a label that does not exist.
    return [...new Map(all.map((issue) => [issue.number, issue])).values()]
      .filter((issue) => !issue.pull_request && issue.labels.some(({ name }) => isSameName(name, label)))
      .map(({ number, title, body, html_url: url, user }) => ({ number, title, body, url, author: user?.login ?? "" }))
      .toSorted((a, b) => a.number - b.number);
  }

  /** Returns the name of the token's user. The token of a GitHub App has none. */
  async account(): Promise<string | undefined> {
    const user = await this.#api
      .call(this.#patience, "GET", "/user", User)
      .catch(unlessStatus(...(this.kind === "github" ? [403] : [])));
    return user?.login;
  }

  /** A status replaces the commit's earlier one with the same `context`. */
  async setStatus(
    commit: string,
    status: { readonly context: string; readonly [field: string]: string },
  ): Promise<void> {
    await this.#api.retrying(this.#patience, () => this.call("POST", `/statuses/${commit}`, z.unknown(), status));
  }

  /** Creates or edits this account's one comment with `key` on an issue or pull request. Returns its address. */
  async comment(issue: number, key: string, text: string): Promise<string> {
    const marker = `${MARKER}${key} -->`;
    const [path, body] = [`/issues/${issue}/comments`, `${marker}\n${text}`];
    const me = await this.account();
    return this.#api.retrying(this.#patience, async () => {
      const own = (await this.list(path, listOf(Comment))).find(
        (each) => each.body.startsWith(marker) && (me ? each.user?.login === me : each.user?.type === "Bot"),
      );
      if (own === undefined) return (await this.call("POST", path, Comment, { body })).html_url;
      if (own.body !== body) await this.call("PATCH", `/issues/comments/${own.id}`, z.unknown(), { body });
      return own.html_url;
    });
  }

  pull(number: number): Promise<Pull> {
    return this.call("GET", `/pulls/${number}`, Pull);
  }

  /** Finds the branch's open pull request, or else one that was merged or closed at `commit`. */
  async findPull({ base, branch, commit, fork }: Branches): Promise<Pull | undefined> {
    // The repository may have been transferred.
    const owner = fork?.owner ?? (await this.repository()).full_name.split("/")[0] ?? "";
    const listed =
      this.kind === "github"
        ? await this.list(`/pulls?state=all&head=${encodeURIComponent(`${owner}:${branch}`)}`, listOf(Pull))
        : [
            ...(await this.list("/pulls?state=open", listOf(Pull))),
            ...(await this.call("GET", "/pulls?state=closed&sort=recentupdate&limit=50", listOf(Pull))),
          ];
    // Once a branch is deleted, Gitea has its name only in `label`.
    const own = listed.filter(
      ({ head, base: { ref } }) =>
        ref === base && [head.ref, head.label].includes(branch) && isSameName(head.repo?.owner?.login, owner),
    );
    return own.find(({ state }) => state === "open") ?? own.find(({ head }) => head.sha === commit);
  }

  /** Both forges refuse a second open pull request for a branch. */
  openPull(branches: Branches, text: { readonly title: string; readonly body: string }): Promise<Pull> {
    const { base, branch, fork } = branches;
    const head = fork === undefined ? branch : `${fork.owner}:${branch}`;
    const sibling = fork && isSameName(fork.owner, this.address.owner) && { head_repo: fork.name };
    return this.#api.retrying(this.#patience, () =>
      this.call("POST", "/pulls", Pull, { ...text, base, head, ...sibling }).catch(async (thrown: unknown) => {
        const existing = await this.findPull(branches);
        if (existing !== undefined) return existing;
        // Gitea learns of a pushed branch a moment later.
        if (this.kind === "gitea" && thrown instanceof ForgeError && thrown.status === 404)
          throw new ForgeError(503, thrown.message);
        throw thrown;
      }),
    );
  }
}
