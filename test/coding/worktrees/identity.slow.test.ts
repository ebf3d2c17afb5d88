/** The author and committer of what lands, however the user's environment names them. */
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { afterEach, expect, test, vi } from "vitest";
import { captureShell, shellFile } from "../../../coding/setup/shell.ts";
import { gitConfigVariables } from "../../../shared/agents/programs/git-variables.ts";
import { TESTS_SANDBOX } from "../../agents/support/sandbox.ts";
import { git, writeFiles } from "../../support/changes/repository.ts";
import { longOnly } from "../../support/harness/long-only.ts";
import { newWorkspace } from "../support/workspace-fixture.ts";

type Variables = Record<string, string>;

const ANN = "Ann O'Brien <ann@example.com>";
const settingsOf = (name: string): string =>
  `[user]\nname = ${name}\nemail = ${name.slice(0, 3).toLowerCase()}@example.com\n`;
const numbered = (settings: Variables): Variables => ({
  GIT_CONFIG_COUNT: String(Object.keys(settings).length),
  ...Object.fromEntries(Object.keys(settings).map((key, index) => [`GIT_CONFIG_KEY_${index}`, key])),
  ...Object.fromEntries(Object.values(settings).map((value, index) => [`GIT_CONFIG_VALUE_${index}`, value])),
});

/** Each gets the directory that has Ann's settings in `git/config`. */
const WAYS: Record<string, (directory: string) => Variables> = {
  GIT_CONFIG_GLOBAL: (directory) => ({ GIT_CONFIG_GLOBAL: join(directory, "git/config") }),
  GIT_CONFIG_SYSTEM: (directory) => ({ GIT_CONFIG_SYSTEM: join(directory, "git/config"), GIT_CONFIG_GLOBAL: "" }),
  GIT_CONFIG_COUNT: () => numbered({ "user.name": "Ann O'Brien", "user.email": "ann@example.com" }),
  "include.path": (directory) => numbered({ "include.path": join(directory, "git/config") }),
  XDG_CONFIG_HOME: (directory) => ({ XDG_CONFIG_HOME: directory }),
};

afterEach(() => void vi.unstubAllEnvs());

/** The repository has no identity of its own, and the manager's default one is Dan's. */
function project(sandbox = false) {
  const workspace = newWorkspace();
  const { root, repository, folder, diff, land } = workspace;
  git(repository, "config", "--remove-section", "user");
  writeFiles(root, {
    "personas/coder.md": `---\nagent: scripted\nsandbox: ${sandbox}\n---`,
    "home/.config/git/config": settingsOf("Dan"),
    "home/ann/git/config": settingsOf("Ann O'Brien"),
    "ann/git/config": settingsOf("Ann O'Brien"),
  });
  vi.stubEnv("HOME", join(root, "home"));
  vi.stubEnv("XDG_CONFIG_HOME", undefined);
  return {
    ...workspace,
    // A sandbox sees no temporary directory that nothing names, such as this test's.
    variablesOf: (way: string) => WAYS[way]?.(join(root, way === "XDG_CONFIG_HOME" ? "home/ann" : "ann")) ?? {},
    useShell: (variables: Variables) => {
      const shell = captureShell({ PATH: process.env["PATH"], ...variables });
      writeFiles("/", { [shellFile(join(root, "data"), "coder")]: JSON.stringify(shell) });
    },
    /** Lands a commit as it is, one that is rebased and one with a new message. Returns their authors and committers. */
    landThree: async (): Promise<string[]> => {
      const change = async (name: string) => {
        await diff(name, undefined, { persona: "coder" });
        writeFiles(join(folder, name), { [name]: "" });
        return diff(name, name, { squash: true });
      };
      const [plain, rebased] = [await change("plain"), await change("rebased")];
      await land(plain);
      await land(rebased);
      await land(await change("reworded"), { squash: "Reworded" });
      const people = git(repository, "log", "-3", "--format=%an <%ae>%n%cn <%ce>").split("\n");
      return [...new Set(people)];
    },
  };
}

const ALL_CASES = Object.keys(WAYS).flatMap((way) =>
  (TESTS_SANDBOX ? [false, true] : [false]).map((sandbox) => ({ way, sandbox })),
);

test.each([...ALL_CASES.slice(0, 1), ...longOnly(ALL_CASES.slice(1))])(
  "$way of the user's shell names them (sandbox: $sandbox)",
  async ({ way, sandbox }) => {
    const { variablesOf, useShell, landThree } = project(sandbox);
    useShell(variablesOf(way));
    expect(await landThree()).toEqual([ANN]);
  },
);

test.each(Object.keys(WAYS))("without a shell, %s of the manager names them", async (way) => {
  const { repository, folder, variablesOf, diff } = project();
  for (const [name, value] of Object.entries(variablesOf(way))) vi.stubEnv(name, value);
  await diff("fix");
  writeFiles(folder, { "fix/b.txt": "" });
  const { commit } = await diff("fix");
  expect(git(repository, "log", "-1", "--format=%an <%ae>, %cn <%ce>", commit)).toBe(`${ANN}, ${ANN}`);
});

test("a task from a shell does not get the identity of the shell that started the space", async () => {
  const { variablesOf, useShell, landThree } = project();
  const variables = { ...variablesOf("GIT_CONFIG_GLOBAL"), ...variablesOf("XDG_CONFIG_HOME"), GIT_AUTHOR_NAME: "Eve" };
  for (const [name, value] of Object.entries(variables)) vi.stubEnv(name, value);
  useShell({});
  expect(await landThree()).toEqual(["Dan <dan@example.com>"]);
});

test("the settings of git -c are passed on in order, except those that may hold a token", () => {
  const { repository } = newWorkspace();
  const options = ["user.name=It's me! = you", "http.extraHeader=token", "commit.verbose", "alias.show-env=!env -0"];
  const run = (variables: Variables, ...args: string[]): string =>
    execFileSync("git", args, { cwd: repository, env: { PATH: process.env["PATH"], ...variables }, encoding: "utf8" });
  const outer = numbered({
    "user.name": "First",
    "url.https://token@example.com/.insteadOf": "a",
    "hook.a=b.event": "c",
  });
  const printed = run(outer, ...options.flatMap((option) => ["-c", option]), "show-env");
  const inner = Object.fromEntries(printed.split("\0").map((entry) => entry.split(/=(.*)/s, 2)));

  const listed = run(gitConfigVariables(inner), "config", "--list", "--show-scope").split("\n");
  expect(listed.filter((line) => line.startsWith("command\t")).map((line) => line.slice("command\t".length))).toEqual([
    "user.name=First",
    "hook.a=b.event=c",
    "user.name=It's me! = you",
    "commit.verbose",
  ]);
});
