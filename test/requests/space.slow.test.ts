/** Requests in a whole local space: from the CLI and workflows, to managed agents, across restarts. */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { signedIn } from "../../shared/local/signed-in.ts";
import { readStackRecord } from "../../shared/local/stack-record.ts";
import { type Session, readDirectMessages } from "../../shared/sdk/index.ts";
import { THREAD_AGENT, promptsIn } from "../support/agents/thread-agent.ts";
import { matching } from "../support/programs/cli.ts";
import { sourceFile } from "../support/programs/programs.ts";
import { take } from "../support/spaces/sessions.ts";
import { type ManagedSpace, credentialsOf, sigkill, startManagedSpace } from "../support/spaces/managed-space.ts";

const POLL = { timeout: 60_000 };
let space: ManagedSpace;
let cwd: string;

beforeAll(async () => {
  space = await startManagedSpace({}, undefined, ["workflow"]);
  cwd = join(space.workspace, "triage");
  mkdirSync(cwd);
  const threads = ["maxConcurrentTurns: 8", "maxTurnsPerHour: 10000"];
  space.writePersona(
    "triage",
    "agent: acp",
    `command: ${JSON.stringify(THREAD_AGENT)}`,
    "role: triage",
    `cwd: ${cwd}`,
    'acceptFrom: ["*"]',
    ...threads,
  );
  await Promise.all(["one", "two"].map((name) => space.agents.spawn({ persona: "triage", name })));
});
afterAll(() => space.stop());

const promptCount = (text: string): number => promptsIn(cwd).filter((prompt) => prompt.text === text).length;

function writeFile(name: string, text: string): string {
  writeFileSync(join(space.root, name), text);
  return join(space.root, name);
}

test("cotal ask prints only the answer, and its exit code gives the state", async () => {
  expect(await space.run("ask", "triage", "first", "--thread", "t", "--wait")).toMatchObject({
    code: 0,
    out: "first;\n",
  });
  expect(await space.run("ask", "triage", "\u001b[2J", "--thread", "t", "--stream")).toMatchObject({
    out: "first;\\u{1b}[2J;\n",
  });
  expect(await space.run("ask", "@one", "refuse", "--wait")).toMatchObject({ code: 1, out: "" });
  expect(await space.run("ask", "two", 'json {"a":1}', "--schema", '{"a":"number"}', "--wait")).toMatchObject({
    out: '{"a":1}\n',
  });
  const unheld = await space.run("ask", "nobody", "hello", "--timeout", "1s", "--wait");
  expect(unheld).toMatchObject({ code: 4, err: expect.stringContaining("Nobody has the role") });
});

test("cotal ask without an option returns at once, and its result is recorded", async () => {
  const sent = await space.run("ask", "triage", "no options");
  expect(sent).toMatchObject({ code: 0, out: expect.stringMatching(/^Sent request req_\w+ to triage\.\n$/) });
  const [id] = /req_\w+/.exec(sent.out);
  expect(sent.err).toContain(`cotal task status ${id} --wait`);
  expect(await space.run("task", "status", id, "--wait")).toMatchObject({ code: 0, out: "no options;\n" });
  expect(await space.json("ask", "triage", "plain", "--plain")).toMatchObject([{ kind: "sent", role: "triage" }]);
});

test("cotal task fetches a result with its files, and cancels a request", async () => {
  const [{ id }] = await space.json("ask", "triage", "copy", "--file", writeFile("invoice.pdf", "an invoice"));
  expect(await space.json("task", "status", id, "--wait", "--save", join(space.root, "saved"))).toMatchObject([
    { state: "answered" },
  ]);
  expect(readFileSync(join(space.root, "saved/copy.bin"), "utf8")).toBe("an invoice");
  expect(await space.run("task", "cancel", id)).toMatchObject({ code: 1 });
  const held = await space.session.request({ role: "triage" }, "hold never");
  expect(await space.run("task", "status", held.id)).toMatchObject({ code: 5 });
  expect(await space.json("task", "cancel", held.id)).toMatchObject([{ state: "cancelled" }]);
});

test("a later actor of the same name gets neither the result nor the conversation", async () => {
  const signIn = () => space.openSession(signedIn({ actor: "reused", state: space.state }));
  const request = await (await signIn()).request({ agent: "one" }, "private", { thread: "t" });
  expect(await request.result()).toMatchObject({ text: "private;" });
  await space.json("actor", "revoke", "reused");
  await space.json("actor", "grant", "reused");
  const later = await signIn();
  await expect(later.requests.get(request.id).status()).rejects.toMatchObject({ code: "not-found" });
  const again = await later.request({ agent: "one" }, "new", { thread: "t" });
  expect(await again.result()).toMatchObject({ text: "new;" });
});

test("a request fails when its recipient is retired", async () => {
  await space.openSession(signedIn({ actor: "leaver", state: space.state }));
  const request = await space.session.request({ agent: "leaver" }, "hello");
  expect(await request.status()).toMatchObject({ state: "waiting" });
  await space.json("actor", "revoke", "leaver");
  expect(await request.result()).toMatchObject({ state: "failed", text: matching(/retired/) });
});

/** Each call returns a new actor of this name, which retires the one before. */
function successorsOf(actor: string, role?: string) {
  let exists = false;
  return async () => {
    if (exists) await space.json("actor", "revoke", actor);
    exists = true;
    await space.json("actor", "grant", actor, ...(role === undefined ? [] : ["--role", role]));
    return space.sessions.own({ credentials: signedIn({ actor, state: space.state }), role });
  };
}

test("W8.08 W8.23 a recipient's successor gets none of its requests, even if it replaces it between two checks", async () => {
  const nextBob = successorsOf("bob");
  await nextBob();
  const send = (text: string) => space.session.request({ agent: "bob" }, text, { thread: "t" });
  const requests = [await send("sent"), await send("queued")];
  const handled: string[] = [];
  (await nextBob()).onRequest(({ text }) => (handled.push(text), "ok"));
  for (const request of requests)
    expect(await request.result()).toMatchObject({ state: "failed", text: matching(/retired/) });
  expect(await (await send("new")).result()).toMatchObject({ state: "answered" });
  expect(handled).toEqual(["new"]);
});

test.each(["role", "agent"])(
  "W8.08 W8.23 a follow-up to one %s reports that a successor of the same name lacks the conversation",
  async (kind) => {
    const name = `holder_${kind}`;
    const nextHolder = successorsOf(name, name);
    const isLost = async () =>
      (await (await space.session.request({ [kind]: name }, "hello", { thread: "t" })).result()).conversationLost;
    (await nextHolder()).onRequest(() => "first");
    expect([await isLost(), await isLost()]).toEqual([false, false]);
    (await nextHolder()).onRequest(() => "second");
    expect([await isLost(), await isLost()]).toEqual([true, false]);
  },
);

test("a role request fails with its children if its holder is revoked after taking it from the queue", async () => {
  const holder = await successorsOf("taker", "taken")();
  const request = await space.session.request({ role: "taken" }, "work");
  const [parent] = await take(holder, 1);
  (await holder.requests.begin(parent)).end();
  await holder.request({ role: "triage" }, "hold taken", { parent });
  await expect.poll(() => promptCount("hold taken"), POLL).toBe(1);
  expect(await request.status()).toMatchObject({ state: "working" });
  await holder.drain();
  await expect.poll(request.status, POLL).toMatchObject({ state: "waiting" });
  await space.json("actor", "revoke", "taker");
  expect(await request.result()).toMatchObject({ state: "failed", text: matching(/retired/), usage: { requests: 2 } });
  for (const name of ["one", "two"])
    await expect.poll(() => space.agents.get(name), POLL).toMatchObject({ state: "idle" });
});

test("onRequest warns if the session has connected without its actor's role, and takes none of its requests", async () => {
  const warnings: Error[] = [];
  const record = (warning: Error) => void warnings.push(warning);
  process.on("warning", record);
  onTestFinished(() => void process.off("warning", record));
  const withRole = await successorsOf("forgetful", "forgotten")();
  const withoutRole = await space.openSession(signedIn({ actor: "forgetful", state: space.state }));
  const request = await space.session.request({ role: "forgotten" }, "hello");
  withoutRole.onRequest(() => "without the role");
  expect(await (await space.session.request({ agent: "forgetful" }, "hello")).result()).toMatchObject({
    state: "answered",
  });
  expect(await request.status()).toMatchObject({ state: "waiting" });
  withRole.onRequest(() => "with the role");
  expect(await request.result()).toMatchObject({ text: "with the role" });
  expect(warnings).toMatchObject([
    {
      code: "COTAL_ROLE_NOT_SET",
      message: matching(/forgetful has the role forgotten/),
      detail: matching(/role: "forgotten"/),
    },
  ]);
});

/**
 * Drains an outside holder while `connectNext` holds its role too. Returns a request and a follow-up that the old holder had
 * started, and the later answer to one of its questions.
 */
async function replaceOutsideHolder(role: string, connectNext: () => Promise<Session>) {
  const old = await successorsOf(role, role)();
  old.onRequest(
    async ({ text, ask }) =>
      text === "question" ? { state: "needs-input", text } : (await ask({ role: "triage" }, text)).text,
    { concurrency: 4 },
  );
  const send = (text: string, thread?: string) => space.session.request({ role }, text, { thread });
  for (const thread of ["open", "later"]) await (await send("question", thread)).result();
  const started = [await send(`hold ${role}`), await send(`hold ${role}`, "open")];
  onTestFinished(() => writeFileSync(join(cwd, role), ""));
  await expect.poll(() => promptCount(`hold ${role}`), POLL).toBe(2);
  (await connectNext()).onRequest(() => "next");
  await old.drain();
  return [...started, await send("17", "later")];
}

test("an outside holder that drains leaves all its requests to another instance of its actor", async () => {
  const credentials = signedIn({ actor: "replaced", state: space.state });
  const requests = await replaceOutsideHolder("replaced", () => space.sessions.own({ credentials, role: "replaced" }));
  for (const request of requests) expect(await request.result()).toMatchObject({ state: "answered", text: "next" });
});

test("the follow-ups of an outside holder that drains move to another actor once it is revoked", async () => {
  const [request, ...followUps] = await replaceOutsideHolder("succeeded", successorsOf("successor", "succeeded"));
  expect(await request.result()).toMatchObject({ state: "answered", text: "next" });
  expect(await followUps[1].status()).toMatchObject({ state: "waiting" });
  await space.json("actor", "revoke", "succeeded");
  for (const followUp of followUps)
    expect(await followUp.result()).toMatchObject({ state: "answered", text: "next", conversationLost: true });
});

test("a workflow asks a role and a running agent once, although its host is killed", async () => {
  const file = writeFile(
    "ask.js",
    `const held = await cotal.request({ role: "triage" }, "hold workflow", { name: "held" });
    const typed = await cotal.request({ agent: "one" }, 'json {"n":2}', { name: "typed", schema: { n: "number" } });
    const errors = [];
    try { await cotal.request({ role: "triage" }, "refuse", { name: "refused" }); } catch (error) { errors.push(error.code); }
    try { await cotal.request({ role: "nobody" }, "x", { name: "late", deadline: "1s" }); } catch (error) { errors.push(error.code); }
    await race({ slow: () => cotal.request({ agent: "two" }, "hold race", { name: "slow" }), timer: () => sleep("3s") }, { name: "race" });
    cotal.output([held.text, typed.value.n, errors]);`,
  );
  expect(await space.run("run", "simulate", file, "--defaults")).toMatchObject({ code: 0 });
  const running = space.json("run", "start", file);
  await expect.poll(() => promptCount("hold workflow"), POLL).toBe(1);
  sigkill(readStackRecord(space.state).children.find(({ name }) => name === "workflow").process.pid);
  writeFileSync(join(cwd, "workflow"), "");
  expect((await running).at(-1)).toMatchObject({
    state: "completed",
    output: ["Working, done", 2, ["L4000", "L4003"]],
  });
  expect(promptCount("hold workflow")).toBe(1);
  await expect.poll(() => space.agents.get("two"), POLL).toMatchObject({ state: "idle" });
});

test("a program answers only its persona's senders, and its turns can be cancelled", async () => {
  const file = writeFile(
    "program.mjs",
    `import { once } from "node:events";
    const { connect, managedAgent } = await import(${JSON.stringify(sourceFile("shared/sdk/index"))});
    const { takeTurns } = await import(${JSON.stringify(sourceFile("shared/agents/client/turns"))});
    const session = await connect(managedAgent());
    session.onRequest(({ text }) => text.toUpperCase());
    let cancelled = 0;
    await takeTurns(session, async ({ prompt }, { signal }) => {
      if (prompt === "wait") await once(signal, "abort"), (cancelled += 1);
      else await new Promise((resolve) => setTimeout(resolve, 1200));
      return { note: cancelled + " " + signal.aborted };
    });`,
  );
  space.writePersona("program", "agent: program", `command: ${JSON.stringify([process.execPath, file])}`);
  const agent = await space.agents.spawn({ persona: "program" });
  onTestFinished(async () => {
    await space.agents.despawn(agent);
  });
  const stranger = await space.openSession(credentialsOf(space.state, "stranger", "cli"));
  const ask = async (from) => (await from.request({ agent: "program" }, "hello")).result();
  expect([await ask(space.session), await ask(stranger)]).toMatchObject([{ text: "HELLO" }, { state: "failed" }]);

  const waiting = space.agents.turn({ agent, prompt: "wait" }, { goalId: "waiting" }).catch((error) => error);
  await expect.poll(() => space.agents.get(agent), POLL).toMatchObject({ state: "working" });
  await space.agents.cancel("waiting");
  expect(await waiting).toMatchObject({ code: "cancelled" });
  expect(await space.agents.turn({ agent, prompt: "count" })).toMatchObject({ note: "1 false" });
});

test("200 tickets from 20 senders each get their own result once, across a restart", { timeout: 240_000 }, async () => {
  const senders = [];
  for (let index = 0; index < 20; index += 1)
    senders.push(await space.openSession(credentialsOf(space.state, `customer-${index}`, "app")));
  const ticketsOf = (index: number) =>
    Array.from({ length: 10 }, (_, at) => `${at === index % 10 ? "bad " : ""}TICKET-${index}-${at}`);
  const ticketPrompts = () => promptsIn(cwd).filter(({ full }) => full.includes("TICKET"));
  // All senders use the same names for their threads, and none repeats a call.
  const pending = senders.map((session, index) =>
    Promise.all(
      ticketsOf(index).map(async (text, at) =>
        (await session.request({ role: "triage" }, text, { thread: `t${at}` })).result(),
      ),
    ),
  );
  await expect.poll(() => ticketPrompts().length, { ...POLL, interval: 10 }).toBeGreaterThan(40);
  const agents = await Promise.all(["one", "two"].map((name) => space.agents.get(name)));
  sigkill(agents[0].runnerPid);
  await space.json("down");
  const promptsBeforeRestart = ticketPrompts().length;
  await space.up();

  const results = await Promise.all(pending);
  expect(ticketPrompts().length).toBeGreaterThan(promptsBeforeRestart);
  for (const [index, session] of senders.entries()) {
    const expected = ticketsOf(index).map((text) =>
      // A turn that the restart has interrupted is repeated in its conversation.
      text.startsWith("bad") ? { state: "failed" } : { state: "answered", text: matching(new RegExp(`^(${text};)+$`)) },
    );
    expect(results[index]).toMatchObject(expected);
    const replies = (await readDirectMessages(session)).messages.filter(({ replyTo }) => replyTo !== undefined);
    expect(replies.map(({ id }) => id).toSorted()).toEqual(
      results[index].map(({ replyId }) => String(replyId)).toSorted(),
    );
  }
  expect(new Set(results.flat().map(({ agent }) => agent)).size).toBe(2);
  const sessions = Map.groupBy(ticketPrompts(), ({ sessionId }) => sessionId);
  for (const prompts of sessions.values())
    expect(new Set(prompts.flatMap(({ full }) => full.match(/TICKET-\d+-\d+/g))).size).toBe(1);
  expect(await space.metrics("delivery")).toMatch(/agent_requests_ended_total\{.*state="answered".*\} [1-9]/);
});
