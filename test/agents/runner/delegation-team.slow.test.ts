/** A generated team of three levels serves 20 customers, while requests are cancelled and processes are killed. */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { readOptional } from "../../../services/manager/runner/files.ts";
import { signedIn } from "../../../shared/local/signed-in.ts";
import { readStackRecord } from "../../../shared/local/stack-record.ts";
import { promptsIn } from "../../support/agents/thread-agent.ts";
import { randomFor } from "../../support/random/seeded.ts";
import { type ManagedSpace, credentialsOf, sigkill, startManagedSpace } from "../../support/spaces/managed-space.ts";
import { until } from "../../support/until.ts";

const POLL = { timeout: 240_000, interval: 100 };
const CUSTOMERS = 20;
/** The holders of each level's role. */
const LEVELS = [
  ["lead_a", "lead_b"],
  ["middle_a", "middle_b"],
  ["leaf_a", "leaf_b"],
];
const roleOf = (name: string) => name.split("_")[0];

const random = randomFor("delegation team");
const pick = <T>(...choices: T[]): T => random.pick(choices);
let space: ManagedSpace;
let cwd: string;

beforeAll(async () => {
  space = await startManagedSpace();
  cwd = join(space.workspace, "team");
  mkdirSync(cwd);
  const command = [process.execPath, join(import.meta.dirname, "../../support/agents/team-agent.mjs")];
  const fields = ["agent: acp", `command: ${JSON.stringify(command)}`, `cwd: ${cwd}`, 'acceptFrom: ["*"]'];
  const threads = ["maxConcurrentTurns: 8", "maxTurnsPerHour: 10000"];
  const names = [...LEVELS.flat(), "paused"];
  for (const role of new Set(names.map(roleOf))) space.writePersona(role, ...fields, ...threads, `role: ${role}`);
  await Promise.all(names.map((name) => space.agents.spawn({ persona: roleOf(name), name })));
}, 240_000);
afterAll(() => space.stop());

/** A part for a client that is no managed agent. */
const clientPart = (agent: string, name: string) => ({
  via: "cotal_dm",
  agent,
  thanks: pick("no", "reply", "message"),
  plan: { name, parts: [], ending: "answer" },
});

function generatePlan(name: string, level: number) {
  const holders = LEVELS[level + 1];
  const generatePart = (_, index: number) => {
    if (random.chance(0.2)) return clientPart("twice", `${name}.${index}`);
    const via = pick("cotal_request", "cotal_dm", "cotal_anycast");
    const isByName = via === "cotal_dm" || (via === "cotal_request" && pick(true, false));
    const to = isByName ? { agent: pick(...holders) } : { role: roleOf(holders[0]) };
    return { via, ...to, thanks: pick("no", "reply", "message"), plan: generatePlan(`${name}.${index}`, level + 1) };
  };
  const parts =
    holders === undefined ? [] : Array.from({ length: level === 0 ? pick(2, 3) : pick(1, 2) }, generatePart);
  return {
    name,
    parts,
    ending: level === 0 ? "answer" : pick("answer", "answer", "answer", "answer", "fail", "silent"),
  };
}

const answerOf = ({ name, parts, ending }): string =>
  ending === "answer" ? `${name}(${parts.map(({ plan }) => answerOf(plan)).join(" ")})` : "failed";

/** Makes a plan unable to finish: its second level asks a client that does not reply, and a paused agent. */
function block(plan) {
  const name = `${plan.name}.blocked`;
  const parts = [clientPart("mute", `${name}.0`), clientPart("paused", `${name}.1`)];
  plan.parts.push({ via: "cotal_anycast", role: "middle", thanks: "no", plan: { name, parts, ending: "answer" } });
}

async function startClients() {
  const open = (actor: string) => space.openSession(signedIn({ actor, state: space.state }));
  const [twice, mute] = [await open("twice"), await open("mute")];
  twice.onItem(async ({ id, from, text, replyTo }) => {
    if (replyTo !== undefined) return;
    const first = text.startsWith("Thanks") ? "You're welcome" : `${JSON.parse(text).name}()`;
    for (const answer of [first, "One more thing."]) await twice.dm(from.id, answer, { replyTo: id });
  });
  const unanswered = [];
  mute.onItem((item) => void unanswered.push(item));
  return { mute, unanswered };
}

async function killProcesses(countPrompts: () => number): Promise<void> {
  const victims = [...LEVELS.map((holders) => pick(...holders)), "delivery"];
  for (const [index, victim] of victims.entries()) {
    await expect.poll(countPrompts, POLL).toBeGreaterThan(25 * (index + 1));
    const daemon = readStackRecord(space.state).children.find(({ name }) => name === victim);
    sigkill(daemon?.process.pid ?? (await space.agents.get(victim)).runnerPid);
  }
}

test(
  "every request ends, with the replies that it waited for and no other customer's text",
  { timeout: 480_000 },
  async () => {
    const { mute, unanswered } = await startClients();
    await space.json("agent", "pause", "paused");
    const customers = [];
    for (let index = 0; index < CUSTOMERS; index += 1) {
      const marker = `CUSTOMER_${index}_`;
      const fate = { 0: "cancelled", 5: "expired" }[index % 10] ?? (index === 7 ? "cancelled" : "answered");
      const plan = generatePlan(marker, 0);
      if (fate !== "answered") block(plan);
      const session = await space.openSession(credentialsOf(space.state, `customer-${index}`, "app"));
      customers.push({ marker, fate, plan, session });
    }

    const endedAt = new Map<string, number>();
    const serve = async ({ marker, fate, plan, session }) => {
      const options = { thread: "ticket", timeoutMs: fate === "expired" ? 15_000 : undefined };
      const request = await session.request({ role: "lead" }, JSON.stringify(plan), options);
      if (fate === "cancelled") {
        await until(`${marker} is blocked`, () => unanswered.some(({ text }) => text.includes(marker)), POLL.timeout);
        await request.cancel();
      }
      const result = await request.result();
      if (fate !== "answered") endedAt.set(marker, Date.now());
      return result;
    };
    const [results] = await Promise.all([
      Promise.all(customers.map(serve)),
      killProcesses(() => promptsIn(cwd).length),
    ]);
    const outcomes = results.map(({ state, text }) => (state === "answered" ? text.split("\n")[0] : state));
    expect(outcomes, `refused tool calls:\n${readOptional(join(cwd, "errors.jsonl"))}`).toEqual(
      customers.map(({ fate, plan }) => (fate === "answered" ? answerOf(plan) : fate)),
    );

    // Replies and queued requests of the trees that have ended now reach their agents.
    for (const { id, from, text } of unanswered) await mute.dm(from.id, `LATE ${text}`, { replyTo: id });
    await space.json("agent", "resume", "paused");
    for (const agent of ["paused", ...LEVELS[1]]) {
      const plan = JSON.stringify({ name: "CONTROL", parts: [], ending: "answer" });
      expect(await (await space.session.request({ agent }, plan)).result()).toMatchObject({ text: "CONTROL()" });
    }
    await expect.poll(() => space.metrics("delivery"), POLL).toMatch(/agent_requests_open\{.*\} 0\n/);

    const prompts = promptsIn(cwd);
    expect(
      prompts.filter(({ agent, full }) => full.includes("LATE") || (agent === "paused" && !full.includes("CONTROL"))),
    ).toEqual([]);
    for (const conversation of Map.groupBy(prompts, ({ sessionId }) => sessionId).values()) {
      const markers = new Set(conversation.flatMap(({ full }) => full.match(/CUSTOMER_\d+_/g) ?? []));
      expect(markers.size).toBeLessThanOrEqual(1);
      // One turn can have passed its check just before the end, and be logged after it.
      const [marker] = markers;
      const afterEnd = conversation.filter(({ at, full }) => at > endedAt.get(marker) && full.includes("saveFilesIn"));
      expect(afterEnd.length).toBeLessThanOrEqual(1);
    }
  },
);
