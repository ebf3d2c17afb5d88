/** The text form and the arithmetic of budgets. */
import { expect, test } from "vitest";
import { formatBudget } from "../../../cli/workflows/run/budget.ts";
import {
  adoptAgent,
  applyApproval,
  countAgent,
  countPeerRequests,
  emptyRow,
  newAgent,
  questionFor,
  updateClock,
} from "../../../services/workflow/budget/accounting.ts";
import { workOf } from "../../../services/workflow/driver/timed-work.ts";
import { checkBudget, parseBudget } from "../../../shared/workflows/contract/budget.ts";
import { compile } from "../../../shared/application/language.ts";
import { execute, resolvePins } from "../../../shared/workflows/language/index.ts";

const usd = (amount: number) => ({ amount, currency: "USD" });

test("a peer's usage counts once, also if it comes late or its row is written again much later", () => {
  const row = { ...emptyRow(), agents: { lead: newAgent("run") } };
  const count = (revision: number, now: number, ...requests: [createdAt: number, tokens?: number][]) => {
    const read = requests.map(([createdAt, tokens]) => ({
      messageId: `m${createdAt}`,
      createdAt,
      to: { role: "peer" },
      ...(tokens !== undefined && {
        endedAt: createdAt,
        usage: { requests: 1, tokens, costs: [], unreported: { tokens: 0, cost: 0 } },
      }),
    }));
    countPeerRequests(row, { tokens: 1000 }, "lead", { revision, requests: read }, now);
    return row.spent.tokens;
  };
  const hour = 3_600_000;
  expect([count(2, 5, [1], [2, 0]), count(3, 5, [2, 10]), count(3, 5, [2, 10])]).toEqual([0, 10, 10]);
  expect([count(4, hour, [hour, 1]), count(5, hour, [2, 10]), count(6, hour, [1, 100])]).toEqual([11, 11, 111]);
  expect(Object.keys(row.agents.lead.peers.recent)).toEqual([`m${hour}`]);
});

test.each([
  ["5usd", "5.00 USD"],
  ["$0.005", "0.005 USD"],
  ["2.5 EUR", "2.50 EUR"],
  ["1.5M tokens", "1,500,000 tokens"],
  ["200ktokens", "200,000 tokens"],
  ["90m, 300-tokens", "300 tokens, 1h 30m"],
])("the budget %s is %s", (text, shown) => {
  expect(formatBudget(parseBudget(text))).toBe(shown);
});

test.each([
  "",
  "5",
  "2M",
  "30min",
  "0usd",
  "-1h",
  "0.1 tokens",
  "1,000 tokens",
  "5usd,",
  "1h,2h",
  "1usd,1eur",
  "1e3 tokens",
])("the budget %j is refused", (text) => {
  expect(() => parseBudget(text)).toThrow(expect.objectContaining({ code: "bad-request" }));
});

test.each([{}, { tokens: 0 }, { tokens: undefined }, { dollars: 5 }, { timeMs: Number.NaN }, { cost: 5 }, null])(
  "the SDK refuses the budget %j",
  (budget) => {
    expect(() => checkBudget(budget)).toThrow("the budget is invalid");
  },
);

/** Reads one agent several times, and returns the question that follows. */
function afterReading(text: string, ...readings: object[]) {
  const [budget, row] = [parseBudget(text), emptyRow()];
  row.agents["a"] = newAgent("run");
  for (const { hasAnswered, ...info } of readings)
    countAgent(
      row,
      budget,
      { name: "a", persona: "coder", agent: "acp", state: "idle", turns: 0, ...info },
      hasAnswered,
    );
  return { row, budget, prompt: questionFor(row, budget, 0)?.prompt };
}

test("a repeated or late reading counts nothing twice", () => {
  const [first, second] = [
    { turns: 1, tokens: 10 },
    { turns: 2, tokens: 30 },
  ];
  const { row, prompt } = afterReading("31 tokens", first, second, first, second);
  expect([row.spent.tokens, prompt]).toEqual([30, undefined]);
});

test("an adopted or restored agent is charged only for what it uses afterwards", () => {
  const { row, budget } = afterReading("1k tokens");
  const info = { name: "a", uid: "one", turns: 5, tokens: 500 };
  adoptAgent(row, budget, "fork", info);
  for (const change of [{ tokens: 510 }, { uid: "two", tokens: 0 }, { uid: "two", tokens: 7 }])
    countAgent(row, budget, { ...info, ...change });
  expect(row.spent.tokens).toBe(17);
});

test("the replacement of a moved task's agent is charged for all that it uses", () => {
  const { row, budget } = afterReading("1k tokens");
  row.agents["a"] = newAgent("run");
  const replacement = { name: "a", uid: "two", spawnedAt: 2, turns: 1, tokens: 30 };
  for (const info of [{ ...replacement, uid: "one", spawnedAt: 1, tokens: 500 }, replacement, replacement])
    countAgent(row, budget, info);
  expect(row.spent.tokens).toBe(530);
});

const answered = { turns: 1, hasAnswered: true };
test.each([
  ["no cost", "5usd", [{ ...answered, tokens: 9 }], "its cost in USD"],
  ["no tokens", "9 tokens", [{ ...answered, cost: usd(1) }], "its tokens"],
  ["another currency", "5eur", [{ ...answered, cost: usd(9) }], "its cost in EUR"],
  ["nothing for two limits", "5usd,9 tokens", [answered], "its tokens"],
  [
    "a cost at first only",
    "5usd",
    [
      { turns: 1, cost: usd(1) },
      { ...answered, turns: 2, cost: usd(1) },
    ],
    "its cost in USD",
  ],
  ["nothing for three interrupted prompts", "9 tokens", [{ turns: 2 }, { turns: 3 }], "its tokens"],
])("an agent that reports %s causes a question", (_, text, readings, missing) => {
  expect(afterReading(text, ...readings).prompt).toContain(`The persona coder does not report ${missing}`);
});

test.each([
  ["its cost before its prompt ends", "5usd", [{ cost: usd(1) }, { ...answered, cost: usd(1) }]],
  ["nothing during an outage", "5usd", [{ turns: 9, detail: "provider error (server): 500" }]],
  ["nothing for one interrupted prompt", "5usd", [{ turns: 1 }, { ...answered, turns: 2, cost: usd(1) }]],
  ["nothing and uses no model", "5usd", [{ ...answered, agent: "scripted" }]],
])("an agent that reports %s is not listed as uncounted", (_, text, readings) => {
  expect(afterReading(text, ...readings).row.uncounted).toEqual([]);
});

test("the question names the program and its job, before any turn, and suggests a limit that works", () => {
  const codex = { agent: "codex", persona: "do-reviewer-d63963e4" };
  expect(afterReading("5usd", codex).prompt.split("\n", 2)).toEqual([
    "Codex (reviewer) does not report its cost in USD, so that limit cannot stop it.",
    'To limit it, start the run with a token limit too, such as --budget "2M tokens".',
  ]);
  expect(afterReading("5usd, 2M tokens", codex).prompt).toBeUndefined();
  expect(afterReading("2M tokens", answered).prompt).toContain("--budget 30m");
  expect(afterReading("2M tokens, 30m", answered).prompt).toBeUndefined();
});

test("an agent without a cost is listed, but causes no question if another limit covers it", () => {
  const { row, prompt } = afterReading("5usd, 99 tokens", { ...answered, tokens: 9 });
  expect([row.uncounted, prompt]).toMatchObject([[{ persona: "coder", measure: "cost" }], undefined]);
});

test("an approval raises only the limits that were reached, from what has been spent", () => {
  const { row, budget } = afterReading("1usd, 99 tokens", { turns: 1, tokens: 9, cost: usd(7) });
  row.question = questionFor(row, budget, 0);
  applyApproval(row, budget);
  expect([row.raised, questionFor(row, budget, 0)]).toEqual([{ cost: 8 }, undefined]);
});

test("time counts while any run has work that is not waiting for a person", () => {
  const pending = (...kinds: string[]) =>
    workOf(kinds.map((kind) => ({ kind, requestId: "id", external: kind === "turn" ? { agent: "a" } : undefined })));
  const counts = (work: string[], awaitsApproval = false, question?: object) => {
    const row = { ...emptyRow(), work: { run: work }, agents: { a: { ...newAgent("run"), awaitsApproval } } };
    updateClock(Object.assign(row, { question }), 0);
    updateClock(Object.assign(row, { work: {} }), 5);
    return row.spent.timeMs === 5;
  };
  const working = [[], ["sleep"], ["turn"], ["checkpoint", "exec"], ["child", "turn"]];
  expect(working.map((kinds) => counts(pending(...kinds)))).toEqual(working.map(() => true));
  const waiting = [["checkpoint"], ["checkpoint", "sleep"], ["child"]];
  expect(waiting.map((kinds) => counts(pending(...kinds)))).toEqual(waiting.map(() => false));
  expect([counts(pending("turn"), true), counts(pending("exec"), false, {})]).toEqual([false, false]);
});

test("a step that the host delays starts its time limit afterwards, and can lose a race without a record", async () => {
  let now = 0;
  const [journal, dueAt] = [[], []];
  const host = {
    now: () => now,
    admit: async ({ name }) => (name === "held" ? new Promise(() => undefined) : (now += 5000)),
    append: async (entry) => void journal.push(entry),
    perform: async (request) => (dueAt.push(request.dueAt), { status: "ok", result: null }),
    cancel: async () => undefined,
  };
  const source = `await race({ a: () => sleep(1, { name: "held" }), b: () => sleep(1, { name: "free" }) }, { name: "r" });`;
  const run = { runId: "run", pins: resolvePins("run", 0, {}), input: null, journal: [] };
  expect(await execute(compile(source), run, host).result).toMatchObject({ state: "completed" });
  expect([dueAt, journal.filter(({ name }) => name === "held")]).toEqual([[5001], []]);
});
