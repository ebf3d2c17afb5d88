/** A team's Compose deployment beside a real Gitea, which is its forge and its identity provider. */
import { once } from "node:events";
import { cpSync, mkdirSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { execa } from "execa";
import { expect, onTestFinished, vi } from "vitest";
import { type GiteaUser, startGitea } from "../../support/changes/gitea.ts";
import { coderPlan, createTeam } from "../../support/changes/issue-flow.ts";
import { writeFiles } from "../../support/changes/repository.ts";
import { type Item, cli, startCli } from "../../support/programs/cli.ts";
import { editFile } from "./versions.ts";

export const PATIENT = { timeout: 240_000, interval: 2000 };

/** This machine's address on Docker's bridge, which is the same for the test and for the containers. */
export async function bridgeAddress(): Promise<string> {
  const { stdout: subnet } = await execa`docker network inspect bridge -f ${"{{(index .IPAM.Config 0).Subnet}}"}`;
  return subnet.replace(/0\/\d+$/, "1");
}

export async function startForge() {
  const host = await bridgeAddress();
  const gitea = await startGitea("", host);
  onTestFinished(gitea.stop);
  return { host, gitea, ...(await createTeam(gitea)) };
}

/** Collects the JSON bodies that are posted to its `url`. */
export async function startReceiver(host: string) {
  const bodies: Item[] = [];
  const server = createServer((request, response) => {
    void text(request).then((body) => response.end(void bodies.push(JSON.parse(body) as Item)));
  });
  await once(server.listen(0, host).unref(), "listening");
  return { url: `http://${host}:${(server.address() as AddressInfo).port}/`, bodies };
}

/** Writes personas that run coding-agent.mjs instead of a model. The coder reports tokens that it finds in `searched`. */
export function writeScriptedPersonas(folder: string, searched: readonly string[]): void {
  mkdirSync(folder, { recursive: true });
  cpSync(join(import.meta.dirname, "../../support/agents/coding-agent.mjs"), join(folder, "agent.mjs"));
  // Like a real program, it connects to its tools when it reopens a conversation. Otherwise the doctor warns.
  const connectToTools = 'connect(process.env.COTAL_MCP_SOCKET).on("error", () => {}).end()';
  editFile(
    folder,
    "agent.mjs",
    '"session/prompt":',
    `"session/load": () => void ${connectToTools},\n"session/prompt":`,
  );
  const command = JSON.stringify(["node", "/personas/agent.mjs", coderPlan(searched)]);
  const persona = `---\ncommand: ${command}\npermissions: allow\n---\nFollow the plan.\n`;
  writeFiles(folder, { "coder.md": persona, "reviewer.md": persona });
}

/** Does what a browser does with Gitea's forms for signing in and for consent. */
async function signInAtGitea(address: string, name: string, password: string): Promise<void> {
  const cookies = new Map<string, string>();
  const visit = async (url: URL | string, form?: Record<string, string>): Promise<Record<string, string>> => {
    const headers = { cookie: [...cookies.values()].join("; ") };
    const response = await fetch(url, {
      headers,
      redirect: "manual",
      ...(form && { method: "POST", body: new URLSearchParams(form) }),
    });
    for (const cookie of response.headers.getSetCookie())
      cookies.set(String(cookie.split("=")[0]), String(cookie.split(";")[0]));
    const [location, page] = [response.headers.get("location"), await response.text()];
    if (location !== null) return visit(new URL(location, url));
    const fields = [...page.matchAll(/type="hidden" name="(\w+)" value="([^"]*)"/g)];
    return Object.fromEntries(fields.map(([, field = "", value = ""]) => [field, value]));
  };
  const login = { ...(await visit(address)), user_name: name, password };
  const consent = await visit(new URL("/user/login", address), login);
  // Gitea does not ask someone who has consented before.
  if ("client_id" in consent) await visit(new URL("/login/oauth/grant", address), { ...consent, granted: "true" });
}

/** The CLI on a person's own machine. */
export function personAt(root: string, name: string, { password }: GiteaUser, server: string) {
  const env = {
    COTAL_SERVER: server,
    COTAL_STATE: join(root, name),
    NODE_EXTRA_CA_CERTS: join(root, "authorities.pem"),
  };
  const run = (...args: string[]) => cli(args, { cwd: root, env });
  const json = async (...args: string[]): Promise<Item[]> => {
    const result = await run(...args, "--json");
    if (result.code !== 0) throw new Error(`${args.join(" ")} failed: ${result.out}${result.err}`);
    return result.items();
  };
  const signIn = async (exchange: string) => {
    const login = startCli(["login", "--exchange", exchange], { env: { ...env, COTAL_SERVER: "" } });
    await login.waitForOutput("/login/oauth/authorize", 60_000);
    await signInAtGitea(String(/https:\S+authorize\S+/.exec(login.out() + login.err())?.[0]), name, password);
    return login.ended;
  };
  /** Returns the id of the run that asks whether to open a pull request, in a question that has this text. */
  const waitForQuestion = (about: string): Promise<string> =>
    vi.waitFor(async () => {
      const questions = (await json("approvals")).map((item) => JSON.stringify(item));
      const found = questions.filter((one) => one.includes("Open a pull request") && one.includes(about));
      expect(found).toHaveLength(1);
      return String(/run ([a-z2-7]{16})/.exec(String(found[0]))?.[1]);
    }, PATIENT);
  return { run, json, signIn, waitForQuestion };
}

/** A repository of the organisation `acme`, as its owner sees it. Its first issue is 1, and its pull request 2. */
export function repositoryOf(owner: GiteaUser, name: string) {
  const path = `/repos/acme/${name}`;
  const get = <T>(route: string) => owner.api("GET", `${path}${route}`) as Promise<T>;
  const post = (user: GiteaUser, route: string, body: object) => user.api("POST", `${path}${route}`, body);
  const read = async (file: string, ref: string) =>
    atob((await get<{ content: string }>(`/contents/${file}?ref=${ref}`)).content);
  const readInPull = async (file: string) => read(file, (await get<{ head: { sha: string } }>("/pulls/2")).head.sha);
  return {
    get,
    post,
    readInPull,
    label: async (title: string) => {
      await post(owner, "/issues", { title, body: "Say hello." });
      await post(owner, "/issues/1/labels", { labels: ["agent"] });
    },
    /** The reviewer asks for a change, waits for it, and merges. */
    reviewAndMerge: async (reviewer: GiteaUser) => {
      const comments = [{ path: "greeting.txt", new_position: 1, body: "Say goodbye too." }];
      await vi.waitFor(() => get("/pulls/2"), PATIENT);
      await post(reviewer, "/pulls/2/reviews", { event: "COMMENT", body: "", comments });
      await expect.poll(() => readInPull("farewell.txt"), PATIENT).toBe("Goodbye\n");
      // Gitea refuses while it checks for conflicts.
      await vi.waitFor(() => post(reviewer, "/pulls/2/merge", { Do: "merge" }), PATIENT);
    },
    expectMergedOnce: async () => {
      await expect
        .poll(() => get("/issues/1/comments"), PATIENT)
        .toMatchObject([{ body: expect.stringContaining("landed") as unknown }]);
      expect(await get("/pulls?state=all")).toMatchObject([{ merged: true }]);
      expect([await read("greeting.txt", "main"), await read("farewell.txt", "main")]).toEqual([
        "Hello\n",
        "Goodbye\n",
      ]);
    },
  };
}
