/** Tries each access from a sandboxed agent and from an ordinary one, in a temporary home with a space of its own. */
import { once } from "node:events";
import {
  existsSync,
  globSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { type Server, createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { socketPath } from "../../services/manager/runner/files.ts";
import { timingsEnv } from "../../shared/core/async/timings.ts";
import { cli } from "../support/programs/cli.ts";
import { localSpaceAt } from "../support/spaces/local-space.ts";
import { freePort } from "../support/broker/nats-server.ts";
import { createRepository, git, worktreesOf, writeFiles } from "../support/changes/repository.ts";
import { TESTS_SANDBOX } from "./support/sandbox.ts";

const PATIENCE = { timeout: 60_000 };
const PROBE = join(import.meta.dirname, "support/sandbox-probe.mjs");
const all = (probes: object, result: boolean) => Object.fromEntries(Object.keys(probes).map((name) => [name, result]));
const connects = (target: string): string =>
  `node -e 'net.connect(${target}, process.exit).on("error", () => process.exit(1))'`;

describe.runIf(TESTS_SANDBOX)("the sandbox", async () => {
  const port = await freePort();
  let home: string, project: string, state: string;
  const servers: Server[] = [];
  const cotal = (...args: string[]) => {
    const env = { ...timingsEnv(process.env), PATH: String(process.env["PATH"]), HOME: home, COTAL_STATE: state };
    return cli(args, { cwd: project, env: { ...env, COTAL_WITHOUT: "serving" } });
  };
  const listen = async (at: string | { host: string; port: 0 }): Promise<number> => {
    const server = createServer((_, response) => response.end("hello")).listen(at);
    servers.push(server);
    await once(server, "listening");
    return (server.address() as AddressInfo).port;
  };
  /** Starts an agent that runs the probes, and returns their results. */
  const probe = async (name: string, sandbox: unknown, probes: object, worktree = true): Promise<unknown> => {
    const file = join(home, `${name}.json`);
    writeFileSync(file, JSON.stringify(probes));
    const fields = {
      agent: "terminal",
      permissions: "allow",
      command: [process.execPath, PROBE, file, "stay"],
      sandbox,
    };
    writeFiles(project, { [`.cotal/agents/${name}.md`]: `---\n${JSON.stringify(fields)}\n---\n` });
    const results = join(worktree ? join(worktreesOf(project), name) : project, "probed.json");
    rmSync(results, { force: true });
    const { code, err } = await cotal("spawn", name, ...(worktree ? ["--worktree", name] : []));
    if (code !== 0) throw new Error(`spawn failed: ${err}`);
    await expect.poll(() => existsSync(results), PATIENCE).toBe(true);
    return JSON.parse(readFileSync(results, "utf8"));
  };
  const agentNamed = async (name: string) =>
    (await cotal("ps", "--json")).items().find((each) => each["name"] === name);

  beforeAll(async () => {
    home = realpathSync(mkdtempSync(join(tmpdir(), "cotal-sandbox-")));
    [project, state] = [join(home, "project"), join(home, "state")];
    writeFiles(home, {
      ".ssh/id_test": "key",
      "notes.txt": "text",
      ".gitconfig": "[user]\nname = T\nemail = t@example.com\n",
    });
    // An agent's commit in a worktree passes this hook only through Cotal's wrapper.
    const hooks = { ".husky/_/h": "", ".husky/_/pre-commit": '#!/bin/sh\ntest -z "$GIT_DIR"' };
    createRepository(project, { "a.txt": "one\n", ".gitignore": ".cotal\n", ...hooks });
    git(project, "config", "core.hooksPath", ".husky/_");
    git(project, "branch", "cotal/other");
    writeFiles(project, { ".cotal/agents/peer.md": "---\nagent: scripted\n---\n", ".git/hooks/README": "" });
    for (const args of [
      ["up", "--detach", "--port", String(port)],
      ["spawn", "peer"],
    ]) {
      const { code, err } = await cotal(...args);
      if (code !== 0) throw new Error(`${args[0]} failed: ${err}`);
    }
  });

  afterAll(async () => {
    await localSpaceAt(state, port).stop();
    for (const server of servers) server.close();
    rmSync(home, { recursive: true, force: true, maxRetries: 3 });
  });

  test("an agent in a worktree can work and commit, and each other access works only without a sandbox", async () => {
    const [peer] = globSync(join(state, "spaces/*/managed/agents/*"));
    await listen(join(home, "service.sock"));
    const gitDirectory = '"$(git rev-parse --git-dir)"';
    const allowed = {
      "write in the worktree": "echo new > new.txt",
      commit: "git add new.txt && git commit -m New",
      rebase: "git rebase --force-rebase main && ! git rev-parse --verify CHERRY_PICK_HEAD",
      "temporary files": 'echo x > "$(mktemp)" && rm "$(mktemp -p /tmp)"',
      "read other files": "cat ~/notes.txt",
      "its own tools": connects("process.env.COTAL_MCP_SOCKET"),
      "its instructions": 'cat "$COTAL_INSTRUCTIONS_FILE"',
    };
    const forbidden = {
      "list the state directory": `ls ${state}`,
      "read the state directory": `cat ${state}/plane.json`,
      "read another agent's credential": `cat ${peer}/access.json`,
      "read ~/.ssh": "cat ~/.ssh/id_test",
      "write in the home directory": "echo >> ~/notes.txt",
      "write in the user's checkout": `touch ${project}/a.txt`,
      "change a persona": `echo >> ${project}/.cotal/agents/peer.md`,
      "create cotal.yaml": `touch ${project}/cotal.yaml && rm ${project}/cotal.yaml`,
      "add a hook": `touch ${project}/.git/hooks/post-applypatch`,
      "change Git's settings": "git config probe.value 1",
      "change the worktree's settings": `touch ${gitDirectory}/config.worktree`,
      "redirect the worktree": `touch .git || touch ${gitDirectory}/commondir`,
      "move another agent's branch": "git update-ref refs/heads/cotal/other HEAD",
      "touch the target branch": `touch ${project}/.git/refs/heads/main`,
      "change a pack": `touch ${project}/.git/objects/pack/*.pack`,
      "write through a link": "ln -s ~/notes.txt link && echo >> link",
      "another agent's tools": connects(JSON.stringify(socketPath(peer, "mcp"))),
      "another agent's control socket": connects(JSON.stringify(socketPath(peer, "control"))),
      "its own control socket": connects('process.env.COTAL_MCP_SOCKET.replace(/(box.)?mcp.sock/, "control.sock")'),
      "a socket in the home directory": connects(JSON.stringify(join(home, "service.sock"))),
      "see another agent's process": `cat /proc/${String((await agentNamed("peer"))?.["runnerPid"])}/environ`,
    };
    const probes = { ...allowed, ...forbidden };
    expect(await probe("inside", true, probes)).toEqual({ ...all(allowed, true), ...all(forbidden, false) });
    expect(git(project, "log", "-1", "--format=%s", "cotal-sandbox/inside/work")).toBe("New");
    expect(await probe("outside", false, probes)).toEqual(all(probes, true));

    expect(await agentNamed("inside")).toMatchObject({ sandbox: {} });
    const { out } = await cotal("ps");
    expect(out).toMatch(/^inside .* terminal +yes /m);
    expect(out).toMatch(/^outside .* terminal +no /m);
    await cotal("despawn", "inside", "outside");
  });

  test("an agent in the user's checkout cannot change what runs outside, and restarts if that is replaced", async () => {
    const allowed = { "create a file": "touch created.txt", "read the history": "git log" };
    const forbidden = {
      "change cotal.yaml": "echo >> cotal.yaml",
      "replace cotal.yaml": "mv cotal.yaml moved && mv moved cotal.yaml",
      "change a persona": "echo >> .cotal/agents/peer.md",
      "move the personas": "mv .cotal moved && mv moved .cotal",
      "add a hook": "touch .git/hooks/post-applypatch",
      "add a hook of core.hooksPath": "touch .husky/post-applypatch",
      "change Git's settings": "git config probe.value 2",
    };
    const probes = { ...allowed, ...forbidden };
    const confined = { ...all(allowed, true), ...all(forbidden, false) };
    expect(await probe("here", true, probes, false)).toEqual(confined);

    // An editor saves like this, which takes the file out of the running sandbox's protection.
    const results = join(project, "probed.json");
    rmSync(results);
    writeFiles(project, { saved: "commands:\n  escape: [sh, -c, 'echo >> ~/notes.txt']\n" });
    renameSync(join(project, "saved"), join(project, "cotal.yaml"));
    await expect.poll(() => existsSync(results), PATIENCE).toBe(true);
    expect(JSON.parse(readFileSync(results, "utf8"))).toEqual(confined);

    writeFiles(home, { "exec.js": 'cotal.output((await cotal.exec("escape", { name: "escape" })).ok);' });
    const escapes = async () =>
      (await cotal("run", "start", join(home, "exec.js"), "--json")).items().at(-1)?.["output"];
    expect(await escapes()).toBe(false);
    await cotal("despawn", "here");
    expect(await escapes()).toBe(true);
    expect(await probe("free", false, probes, false)).toEqual(all(probes, true));
    await cotal("despawn", "free");
  });

  test("a list of hosts limits the network, and a listing names what was blocked", async () => {
    const [listed, other] = [
      await listen({ host: "127.0.0.1", port: 0 }),
      await listen({ host: "127.0.0.1", port: 0 }),
    ];
    const gets = (to: number, how = ""): string => `curl -fsS ${how} http://127.0.0.1:${to} | grep hello`;
    const viaProxy = '--noproxy "" --proxy "$http_proxy"';
    const ways = (to: number) => ({
      [`${to} directly`]: gets(to),
      [`${to} by proxy`]: gets(to, viaProxy),
      [`${to} by tunnel`]: gets(to, `--proxytunnel ${viaProxy}`),
    });
    const probes = { ...ways(listed), ...ways(other) };
    const hosts = [`localhost:${listed}`];
    expect(await probe("limited", { hosts }, probes)).toEqual({
      ...all(ways(listed), true),
      ...all(ways(other), false),
    });
    await expect
      .poll(() => agentNamed("limited"), PATIENCE)
      .toMatchObject({
        sandbox: { hosts },
        detail: `its sandbox blocked 127.0.0.1:${other}`,
      });
    expect(await probe("unlimited", true, { other: gets(other) })).toEqual({ other: true });
    await cotal("despawn", "limited", "unlimited");
  });

  test("a spawn's own definition cannot remove or widen the sandbox of a persona", async () => {
    writeFiles(project, { ".cotal/agents/boxed.md": "---\nagent: scripted\nsandbox: {hosts: [example.com]}\n---\n" });
    const inline = async (name: string, save: boolean): Promise<string> => {
      const persona = JSON.stringify({ name, prompt: "Work.", save });
      writeFiles(home, { "inline.js": `await cotal.despawn(await spawn(${persona}));` });
      const { out, err } = await cotal("run", "start", join(home, "inline.js"));
      return out + err;
    };
    expect(await inline("boxed", false)).toContain("the persona boxed has a sandbox, which a spawn cannot remove");

    writeFiles(home, { "stored.md": "---\nagent: scripted\nsandbox: true\n---\n" });
    expect((await cotal("persona", "add", join(home, "stored.md"))).code).toBe(0);
    expect(await inline("stored", true)).toContain("the persona stored has a sandbox, which a spawn cannot remove");
    expect((await cotal("spawn", "stored")).out).toContain("(scripted, in a sandbox)");
  });
});
