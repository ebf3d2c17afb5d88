/** The `cotal run` commands, as the user of a new local space. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { withDaemons } from "../support/programs/cli.ts";
import { programFile } from "../support/programs/programs.ts";
import { startTerminal } from "../support/programs/terminal.ts";
import { until } from "../support/until.ts";
import { type LocalSpace, startLocalSpace } from "../support/spaces/local-space.ts";

let space: LocalSpace;

beforeAll(async () => {
  space = await startLocalSpace(withDaemons("workflow", "manager"));
});

afterAll(() => space.stop());

function program(name: string, source: string): string {
  const file = join(space.state, name);
  writeFileSync(file, source);
  return file;
}

test("A.12 start follows a run until it is answered, and show and fork report it", async () => {
  const file = program(
    "ship.js",
    'log("hello");\nawait checkpoint("ship", "Ship it?");\nawait sleep("1ms", { name: "last" });\ncotal.output(cotal.input);',
  );
  const following = space.start("run", "start", file, "--input", "7");
  await following.waitForOutput("next: cotal run answer");
  const runId = String((await space.json("run", "list", "--name", "ship"))[0]?.["runId"]);
  const { out } = await space.run("run", "show", runId);
  expect(out).toMatch(/^2 +checkpoint ship +pending/m);
  expect(out).toContain("Waiting for a person: Ship it?");
  await space.json("run", "answer", runId, "ship");
  expect((await following.ended).code).toBe(0);
  expect(following.out()).toMatch(/log +hello[^]*Output: 7\n$/);
  expect((await space.json("run", "show", runId)).at(-1)).toMatchObject({ runId, state: "completed", output: 7 });
  expect((await space.json("run", "fork", runId, "last")).at(-1)).toMatchObject({ state: "completed", output: 7 });
});

test("start runs a program in the language that --language selects", async () => {
  const file = program("language.js", "cotal.output(keys(await race({ x: () => 1 })));");
  const outputOf = async (...options) => (await space.json("run", "start", file, ...options)).at(-1).output;
  expect(await outputOf()).toEqual(["winner", "index", "value"]);
  expect(await outputOf("--language", "2")).toEqual(["index", "value"]);
  const refused = await space.run("run", "start", program("var.js", "var x;"), "--language", "2");
  expect(refused).toMatchObject({ code: 1, out: expect.stringContaining("L1003") });
});

test("start and show say that an agent waits for an approval, or is paused", async () => {
  await space.json("persona", "add", program("builder.md", "---\nagent: scripted\n---\n"));
  const source = `const agent = await spawn("builder");
    await turn(agent, { name: "first", prompt: "run npm test" });
    await turn(agent, { name: "second", prompt: "work 0" });`;
  const following = space.start("run", "start", program("ask.js", source));
  await following.waitForOutput("or cotal deny");
  const [, id] = /^[a-z]+ is waiting for your approval: Run npm test[^]*cotal approve (\w+)/m.exec(following.out());
  const [{ runId }] = await space.json("run", "list", "--name", "ask.js");
  expect((await space.run("run", "show", runId)).out).toContain(`cotal approve ${id}`);
  const { agent: name } = (await space.json("run", "show", runId)).find(({ type }) => type === "spawn");
  await space.json("agent", "pause", name);
  await space.json("approve", id);
  await following.waitForOutput(`${name}: paused by cli`);
  await space.json("agent", "resume", name);
  expect((await following.ended).code).toBe(0);
  expect(following.out().match(/waiting for your approval/g)).toHaveLength(1);
});

/** Starts a run, and returns its id once `run show` prints the text. */
async function startUntil(name: string, source: string, text: string): Promise<string> {
  const [{ runId }] = await space.json("run", "start", program(name, source), "--detach");
  await shown(runId, text);
  return runId;
}

async function shown(runId: string, text: string): Promise<string> {
  let out = "";
  await until(
    `show prints ${text}`,
    async () => (out = (await space.run("run", "show", runId)).out).includes(text) || out,
  );
  return out;
}

test("the command that show offers answers only its own question, and only with a boolean", async () => {
  const source = 'for (const stage of ["staging", "production"]) { await checkpoint("deploy", `To ${stage}?`); }';
  const runId = await startUntil("stages.js", source, "To staging?");
  expect(await shown(runId, "To staging?")).toContain(`next: cotal run answer ${runId} '/checkpoint:deploy#0'\n`);
  const answer = (...options: string[]) => space.run("run", "answer", runId, "/checkpoint:deploy#0", ...options);
  expect((await answer("--value", '{"approved":"no"}')).err).toContain("approved must be true or false");
  expect((await answer()).code).toBe(0);
  await shown(runId, "To production?");
  expect(await answer()).toMatchObject({
    code: 1,
    err: expect.stringMatching(/answered\n +next: nothing was changed/),
  });
  expect((await space.json("run", "show", runId)).at(-1)).toMatchObject({ waitingFor: ["/checkpoint:deploy#1"] });
});

test("answer warns about a value without a verdict, and asks for a value that a schema needs", async () => {
  const source = `
    const plain = await checkpoint("plain", "Plain?");
    const typed = await checkpoint("typed", "Typed?", { schema: { why: "string" } });
    cotal.output([plain.value, typed.value]);`;
  const runId = await startUntil("values.js", source, "Plain?");
  await until("the question is listed", async () => (await space.run("approvals")).out.includes(runId));
  expect((await space.run("approvals")).out).toContain(`(run ${runId}), no deadline`);
  const answer = (...options: string[]) => space.run("run", "answer", runId, ...options);
  const command = ["run", "answer", runId, "--value", '"yes"', "--state", space.state];
  const terminal = startTerminal([process.execPath, programFile("cli/main"), ...command], {});
  onTestFinished(terminal.kill);
  await terminal.next("[n] no: ");
  terminal.type("n");
  expect(await terminal.exitCode()).toBe(1);
  expect(await answer("--value", "true")).toMatchObject({
    code: 0,
    err: expect.stringContaining('no boolean "approved"'),
  });
  await shown(runId, "Typed?");
  expect(await answer()).toMatchObject({ code: 1, err: expect.stringContaining("pass --value") });
  expect(await answer("--value", '{"why":"x"}')).toMatchObject({
    code: 0,
    err: expect.not.stringContaining("Warning"),
  });
  await shown(runId, 'Output: [true,{"why":"x"}]');
});

test("show says why a run is retrying", async () => {
  const source = 'await cotal.call("com.example.down", "x", {}, { name: "s", retry: { attempts: 2, backoff: "1h" } });';
  const runId = await startUntil("retry.js", source, "is waiting.");
  expect((await space.run("run", "show", runId)).out).toMatch(/Retrying after unavailable: .*com.example.down/);
});

test("a migration that would repeat a step is refused, or asked about on a terminal", async () => {
  const source = (name: string): string => `await cotal.post("news", "Hi", { name: "${name}" }); await sleep("1h");`;
  const runId = await startUntil("greet.js", source("greet"), "Waiting for sleep");
  const migrate = ["run", "migrate", runId, program("hello.js", source("hello"))];
  expect(await space.run(...migrate)).toMatchObject({
    code: 1,
    out: expect.stringContaining("/post:greet#0 would run again, as /post:hello#0"),
    err: expect.stringContaining("--override '/post:greet#0'"),
  });
  for (const [key, code] of [
    ["n", 1],
    ["y", 0],
  ] as const) {
    const terminal = startTerminal([process.execPath, programFile("cli/main"), ...migrate, "--state", space.state], {});
    onTestFinished(terminal.kill);
    await terminal.next("[n] no: ");
    terminal.type(key);
    expect(await terminal.exitCode()).toBe(code);
  }
  await shown(runId, "post hello");
});

test("a failed run exits with 1 and shows its source line", async () => {
  const { code, out } = await space.run("run", "start", program("fail.js", 'assert(cotal.input, "no input");'));
  expect(code).toBe(1);
  expect(out).toMatch(/L4012: .*no input\n +1 \| assert/);
});

test("a detached run can be migrated, resumed and cancelled, and a program can be scheduled", async () => {
  const file = program("nap.js", 'await sleep("1h");');
  const runId = String((await space.json("run", "start", file, "--detach"))[0]?.["runId"]);
  const longer = program("longer.js", 'await sleep("1h"); await sleep("2h");');
  expect(await space.json("run", "migrate", runId, longer)).toMatchObject([{ applied: true }]);
  await space.json("run", "resume", runId);
  expect(await space.json("run", "cancel", runId, "--operator")).toMatchObject([{ state: "cancelled" }]);
  await space.json("run", "schedule", "set", file, "--cron", "0 9 1 1 *");
  expect(await space.json("run", "schedule", "list")).toMatchObject([{ schedule: "nap", name: "nap.js" }]);
  expect(await space.json("run", "schedule", "delete", "nap")).toMatchObject([{ deleted: true }]);
});
