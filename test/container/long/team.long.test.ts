/** Runs docs/operations/team.md, with a real Gitea as the forge and the identity provider. */
import { once } from "node:events";
import { appendFileSync, cpSync, readFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { expect, onTestFinished, test, vi } from "vitest";
import { cli, startCli, stopAllProcesses } from "../../support/programs/cli.ts";
import { blockWith, checkout, commandsOf } from "../../support/programs/documented.ts";
import { startGitea } from "../../support/changes/gitea.ts";
import { DECOY, coderPlan, createTeam, takeIssueToMerge } from "../../support/changes/issue-flow.ts";
import { freePort } from "../../support/broker/nats-server.ts";
import { writeFiles } from "../../support/changes/repository.ts";
import { composeProject } from "../support/compose.ts";

/** Does what a browser does with Gitea's forms for signing in and for consent. */
async function signInAtGitea(address, name, password) {
  const cookies = new Map();
  const visit = async (url, form) => {
    const headers = { cookie: [...cookies.values()].join("; ") };
    const response = await fetch(url, {
      headers,
      redirect: "manual",
      ...(form && { method: "POST", body: new URLSearchParams(form) }),
    });
    for (const cookie of response.headers.getSetCookie()) cookies.set(cookie.split("=")[0], cookie.split(";")[0]);
    const [location, page] = [response.headers.get("location"), await response.text()];
    if (location !== null) return visit(new URL(location, url));
    return Object.fromEntries(
      [...page.matchAll(/type="hidden" name="(\w+)" value="([^"]*)"/g)].map((match) => match.slice(1)),
    );
  };
  const consent = await visit(new URL("/user/login", address), {
    ...(await visit(address)),
    user_name: name,
    password,
  });
  await visit(new URL("/login/oauth/grant", address), { ...consent, granted: "true" });
}

test("two signed-in people take a labelled issue to a merged pull request", { timeout: 1_500_000 }, async () => {
  const { root, remove } = checkout();
  onTestFinished(remove);
  vi.stubEnv("NODE_EXTRA_CA_CERTS", undefined);
  const [exchangePort, triggersPort] = [await freePort(), await freePort()];
  const settings = {
    COTAL_EXCHANGE_PUBLISH: `127.0.0.1:${exchangePort}`,
    COTAL_TRIGGERS_PORT: String(triggersPort),
    COTAL_MANAGER_FORGE_POLL_MS: "2000",
  };
  const project = await composeProject({ root, settings });
  onTestFinished(project.down);
  onTestFinished(stopAllProcesses);
  // This machine's address on Docker's bridge is the same for the test and for the containers.
  const host = (await project.shell("docker network inspect bridge -f '{{(index .IPAM.Config 0).Subnet}}'")).replace(
    /0\/\d+\s*$/,
    "1",
  );
  const gitea = await startGitea("", host);
  onTestFinished(gitea.stop);
  const team = await createTeam(gitea);
  const application = { name: "Cotal", redirect_uris: ["http://127.0.0.1/callback"], confidential_client: false };
  const { client_id: clientId } = await team.alice.api("POST", "/user/applications/oauth2", application);
  const notified = [];
  const receiver = createServer(
    (request, response) => void text(request).then((body) => response.end(void notified.push(JSON.parse(body).type))),
  );
  await once(receiver.listen(0, host).unref(), "listening");

  const block = (words) =>
    blockWith("operations/team.md", words)
      .replaceAll("https://git.example.com", gitea.url)
      .replace("CLIENT_ID", clientId)
      .replace("cotal.example.com:4222", new URL(project.server).host)
      .replace("cotal.example.com:8443", `127.0.0.1:${exchangePort}`);
  writeFiles(root, { "token.txt": team.bot.token, "url.txt": `http://${host}:${receiver.address().port}/` });
  await project.shell(block("deploy/certificates"));
  appendFileSync(join(root, "authorities.pem"), gitea.certificate);
  await project.shell(block("deploy/personas"));
  cpSync(join(root, "test/support/agents/coding-agent.mjs"), join(root, "deploy/personas/agent.mjs"));
  const command = JSON.stringify([
    "node",
    "/personas/agent.mjs",
    coderPlan(["/forge", "/managed/main", "/workspace/.git"]),
  ]);
  for (const file of ["deploy/personas/coder.md", "deploy/personas/reviewer.md"])
    writeFiles(root, {
      [file]: readFileSync(join(root, file), "utf8").replace(/agent: \w+/, () => `command: ${command}`),
    });
  writeFiles(root, { "deploy/forge/decoy": DECOY });
  await project.shell(block("--build"));

  const [, server] = /COTAL_SERVER=(\S+)/.exec(block("cotal login"));
  const as = (name) => ({
    cwd: root,
    env: { COTAL_SERVER: server, COTAL_STATE: join(root, name), NODE_EXTRA_CA_CERTS: join(root, "authorities.pem") },
  });
  const argsOf = (line) => line.split(" ").slice(1);
  const signIn = async (name, { password }) => {
    const login = startCli(argsOf(commandsOf(block("cotal login")).at(-1)), {
      env: { ...as(name).env, COTAL_SERVER: "" },
    });
    await login.waitForOutput("/login/oauth/authorize", 60_000);
    await signInAtGitea(/https:\S+authorize\S+/.exec(login.out() + login.err())[0], name, password);
    return login.ended;
  };
  for (const name of ["alice", "bob"]) {
    expect(await signIn(name, team[name])).toMatchObject({ code: 0, err: expect.stringContaining(server) });
    await project.shell(block("actor grant").replace("alice", name));
  }
  // The account of the forge's token is not in the organisation.
  expect(await signIn("cotal", team.bot)).toMatchObject({ code: 1 });
  await project.shell(block("run trigger do"));
  await project.shell(block("notify set"));

  const run = async (name, args) => {
    const result = await cli(args, as(name));
    if (result.code !== 0) throw new Error(`${args.join(" ")} failed: ${result.out}${result.err}`);
    return result;
  };
  await takeIssueToMerge(team, {
    webhook: `http://127.0.0.1:${triggersPort}/do`,
    secret: readFileSync(join(root, "webhook-secret.txt"), "utf8").trim(),
    json: async (...args) => (await run("alice", [...args, "--json"])).items(),
    approve: async (runId) => {
      await expect.poll(() => notified, { timeout: 60_000 }).toContain("approval.requested");
      for (const line of commandsOf(block("cotal approvals"))) await run("bob", argsOf(line.replace("RUN", runId)));
    },
    killManager: async () => project.crash((await project.of("manager"))[0]),
  });
  expect((await project.of("manager"))[0].RestartCount).toBe(1);
  await expect.poll(() => notified, { timeout: 60_000 }).toContain("run.completed");
});
