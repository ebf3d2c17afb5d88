/** Workflows and scripts for 0.4.0 and 0.5.0. Each runs with its own release first, and then with this checkout. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { startGitHub } from "../changes/support/github.ts";
import { PLANNED_PERSONA } from "../support/agents/coding-agent.ts";
import { createRepository, git, writeFiles } from "../support/changes/repository.ts";
import { matching } from "../support/programs/cli.ts";
import {
  CHECKOUT,
  type Cli,
  FIFTH_RELEASE,
  FOURTH_RELEASE,
  type Version,
  approvalFrom,
  cliAt,
  follow,
  hasRelease,
  last,
  scratchDirectory,
  start,
} from "./release.ts";
import { LANDED, SCRIPTED, answerWhenAsked, startProject, startTask } from "./task-project.ts";

const FILES = {
  ...PLANNED_PERSONA,
  "ask.js": `const agent = await spawn("planned", { name: "agent" });
    await checkpoint("question", "Ask now?");
    const { prompt, schema } = cotal.input;
    cotal.output(await ask(agent, { name: "ask", prompt, schema }));`,
};
const RULE_NOTE = ["--value", JSON.stringify({ approved: false, note: "Always use tabs." })];

/** Starts an `ask` whose agent always replies with the same text. The run waits at a checkpoint of its own first. */
function startAsk(cli: Cli, field: string, reply: string) {
  const input = { prompt: `PLAN ${JSON.stringify({ reply })}`, schema: { [field]: "boolean" } };
  return start(cli, "run", "start", "ask.js", "--input", JSON.stringify(input));
}

async function finishAsk(cli: Cli, runId: string) {
  expect(await answerWhenAsked(cli, runId)).toBe("question");
  // The command fails if the run does.
  await cli.run("run", "show", runId, "--follow");
  return last(cli, "run", "show", runId);
}

const stepsOf = async (cli: Cli, runId: string, name: string) =>
  (await cli.json("run", "show", runId)).filter((item) => item["name"] === name && item["result"] !== undefined);

describe.runIf(hasRelease)("written for 0.4.0", { timeout: 400_000 }, () => {
  test("an ask takes an object among other words", async () => {
    const { released, upgrade } = await startProject(FOURTH_RELEASE, FILES);
    const reply = 'Here is my answer: {"urgent": true}';
    const answered = { state: "completed", output: { urgent: true } };
    expect(await finishAsk(released, await startAsk(released, "urgent", reply))).toMatchObject(answered);
    const unfinished = await startAsk(released, "urgent", reply);
    await approvalFrom(released, `run ${unfinished}`);

    const cli = await upgrade();
    expect(await finishAsk(cli, unfinished)).toMatchObject(answered);
    const explained = await startAsk(cli, "urgent", 'Nobody can log in, so {"urgent": true}. Call the team.');
    expect(await finishAsk(cli, explained)).toMatchObject(answered);
  });

  test("an answer without a checkpoint's name is about the change", async () => {
    const { released, upgrade } = await startProject(FOURTH_RELEASE);
    const expectUnnamedLands = async (cli: Cli, runId: string) => {
      expect(await answerWhenAsked(cli, runId)).toBe("accept");
      expect(await follow(cli, runId)).toMatchObject(LANDED);
    };
    const expectAfterNoteLands = async (cli: Cli) => {
      const runId = await startTask(cli, "Add a line");
      await cli.json("deny", String((await approvalFrom(cli, `run ${runId}`))["id"]), "--note", "Always use tabs.");
      await expectUnnamedLands(cli, runId);
      return runId;
    };
    await expectUnnamedLands(released, await startTask(released, "choose red or blue"));
    await expectAfterNoteLands(released);

    const cli = await upgrade();
    const asking = await startTask(cli, "choose red or blue");
    await expectUnnamedLands(cli, asking);
    expect(await stepsOf(cli, asking, "question")).toMatchObject([{ result: { note: "Decide this yourself." } }]);
    const offering = await expectAfterNoteLands(cli);
    expect(await stepsOf(cli, offering, "rule")).toMatchObject([{ result: { value: { approved: false } } }]);
  });

  test("a task that is typed in a clone of another repository works in the space's only one", async () => {
    const root = scratchDirectory();
    const [source, server, github] = [join(root, "source"), join(root, "acme/shop.git"), await startGitHub(root)];
    createRepository(source);
    git(root, "clone", "--bare", source, server);
    writeFiles(root, { token: github.token, "ca.pem": github.authority.ca });
    const settings = {
      COTAL_MANAGER_REPOSITORY: `${github.url}/acme/shop.git`,
      COTAL_MANAGER_FORGE_TOKEN_FILE: join(root, "token"),
      COTAL_MANAGER_FORGE_CA_FILE: join(root, "ca.pem"),
    };
    const { release, released, upgrade } = await startProject(FOURTH_RELEASE, {}, settings);
    git(released.project, "fetch", server, "main");
    git(released.project, "reset", "--hard", "FETCH_HEAD");
    const directory = join(scratchDirectory(), "scripts");
    createRepository(directory);
    git(directory, "remote", "add", "origin", "git@ssh.example.com:acme/scripts.git");
    const expectTaskLands = async (version: Version, task: string) => {
      const [cli, inClone] = [cliAt(version, released.home), cliAt(version, released.home, directory)];
      const started = await inClone.run("do", task, ...SCRIPTED, "--space", "main", "--detach");
      expect(started.stdout + started.stderr).toContain("Started run");
      const runId = /Started run (\S+)\./.exec(started.stdout)[1];
      await answerWhenAsked(cli, runId);
      expect(await follow(cli, runId)).toMatchObject(LANDED);
      expect(git(server, "log", "-1", "--format=%s", "main")).toContain(task);
      return started.stderr;
    };
    await expectTaskLands(release, "Before");
    await upgrade();
    expect(await expectTaskLands(CHECKOUT, "After")).toContain("this directory is a clone of another repository");
  });

  test("the example workflows land a task and a plan, and --continue then follows up on the task", async () => {
    const { release, released, upgrade } = await startProject(FOURTH_RELEASE, PLANNED_PERSONA);
    const expectExamplesWork = async (cli: Cli, root: string, word: string) => {
      const [doJs, planJs] = ["do.js", "do-plan.js"].map((name) => join(root, "examples", "workflows", name));
      const taskFor = (file: string) => `Write it\nPLAN ${JSON.stringify({ turns: [`echo ${word} > ${file}`] })}`;
      const taskInput = { coder: "planned", reviewer: "planned", check: null };
      const input = JSON.stringify({ task: taskFor("task.txt"), ...taskInput });
      const task = await start(cli, "run", "start", doJs, "--input", input);
      await answerWhenAsked(cli, task);
      expect(await follow(cli, task)).toMatchObject(LANDED);

      const tasks = [{ id: "one", text: taskFor("plan.txt") }];
      const planInput = { task: "A goal", tasks, approve: "end", taskInput, taskSource: readFileSync(doJs, "utf8") };
      const plan = await start(cli, "run", "start", planJs, "--input", JSON.stringify(planInput));
      expect(await answerWhenAsked(cli, plan)).toBe("plan");
      await answerWhenAsked(cli, plan);
      expect(await follow(cli, plan)).toMatchObject(LANDED);
      expect(git(cli.project, "show", "main:task.txt", "main:plan.txt")).toBe(`${word}\n${word}`);

      const followUp = await cli.run("do", "--continue", "More", ...SCRIPTED, "--detach");
      expect(followUp).toMatchObject({ exitCode: 0, stdout: matching(new RegExp(`continues +run ${task}`)) });
      await cli.json("run", "cancel", /Started run (\S+)\./.exec(followUp.stdout)[1]);
      return followUp.stderr;
    };
    await expectExamplesWork(released, release.root, "before");
    expect(await expectExamplesWork(await upgrade(), CHECKOUT.root, "after")).toContain("your latest work is the plan");
  });
});

describe.runIf(hasRelease)("written for 0.5.0", { timeout: 400_000 }, () => {
  test("a refusal that quotes an approval answers no ask", async () => {
    const { released, upgrade } = await startProject(FIFTH_RELEASE, FILES);
    const refusal = (field: string) => `This is unsafe, so I cannot answer {"${field}": true}.`;
    const refused = { state: "failed", error: { code: "L4006" } };
    expect(await finishAsk(released, await startAsk(released, "approved", refusal("approved")))).toMatchObject(refused);
    const unfinished = await startAsk(released, "approved", refusal("approved"));
    await approvalFrom(released, `run ${unfinished}`);

    const cli = await upgrade();
    expect(await finishAsk(cli, unfinished)).toMatchObject(refused);
    expect(await finishAsk(cli, await startAsk(cli, "harmless", refusal("harmless")))).toMatchObject(refused);
  });

  test("a script answers question and rule, and an unfinished task's question takes no unnamed yes", async () => {
    const { released, upgrade } = await startProject(FIFTH_RELEASE);
    const expectScriptLands = async (cli: Cli, ...answer: string[]) => {
      const runId = await startTask(cli, "choose red or blue");
      expect(await answerWhenAsked(cli, runId, ...answer)).toBe("question");
      expect(await answerWhenAsked(cli, runId, ...RULE_NOTE)).toBe("accept");
      await answerWhenAsked(cli, runId, "rule");
      expect(await answerWhenAsked(cli, runId)).toBe("accept");
      expect(await follow(cli, runId)).toMatchObject(LANDED);
      expect(await stepsOf(cli, runId, "rule")).toMatchObject([{ result: { value: { approved: true } } }]);
    };
    await expectScriptLands(released, "--choice", "blue");
    const unfinished = await startTask(released, "choose red or blue");
    await approvalFrom(released, `run ${unfinished}`);

    const cli = await upgrade();
    const skipped = await cli.run("run", "answer", unfinished);
    expect(skipped).toMatchObject({ exitCode: 1, stderr: matching(/skipped, so the coder decides/) });
    expect(await answerWhenAsked(cli, unfinished)).toBe("accept");
    expect(await follow(cli, unfinished)).toMatchObject(LANDED);
    await expectScriptLands(cli, "--choice", "blue");
    for (const answer of [["question"], ["--value", '{"approved":false}']])
      expect(await answerWhenAsked(cli, await startTask(cli, "choose red or blue"), ...answer)).toBe("question");
  });
});
