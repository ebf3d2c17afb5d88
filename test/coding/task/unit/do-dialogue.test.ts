/** The workflow of `cotal do` with a coder's questions, the user's own edits, and notes that state a rule. */
import { describe, expect, test } from "vitest";
import { readWorkflow } from "../../../../shared/workflows/client/read-workflow.ts";
import { compile } from "../../../../shared/application/language.ts";
import { dryRun, parseScript } from "../../../../shared/workflows/language/index.ts";

const PROGRAM = compile(readWorkflow("coding/workflows/templates/do.js").source);
const ATTEMPTS = { coders: ["a", "b"].map((coder) => ({ coder, coderName: coder })) };
const DONE = { result: { status: "done" } };
const YES = { result: { approved: true } };
const NO = { result: { approved: false } };
const note = (text: string) => ({ result: { approved: false, note: text } });

async function simulate(script: object, input = {}) {
  const options = { input: { task: "Fix it", ...input }, script: parseScript(script), defaults: true };
  const { result, steps } = await dryRun(PROGRAM, options);
  const inputs = (name: string) => steps.filter(({ entry }) => entry.name === name).map(({ input: given }) => given);
  const names = steps
    .filter(({ entry }) => entry.kind !== "signal")
    .map(({ entry }) => entry.name || entry.kind)
    .join(" ");
  return { result, inputs, names, prompts: (name: string) => inputs(name).map(({ prompt }) => prompt) };
}

describe("a coder's question", () => {
  const question = (text: string, ...labels: string[]) => ({ text, choices: labels.map((label) => ({ label })) });
  const asks = (...questions: object[]) => ({ result: { status: "blocked", questions } });

  test("is a checkpoint without a limit, whose answer reaches the coder and the reviewer, and costs no round", async () => {
    const { result, inputs, prompts } = await simulate({
      code: [asks(question("Which?", "Red", "Blue"), question("Why?")), asks(question("How?")), DONE],
      question: [{ result: { choice: "Blue", note: "Dark" } }, note("Because"), YES],
    });
    expect(inputs("question")[0]).toEqual({ prompt: expect.stringContaining("2. Blue"), choices: ["Red", "Blue"] });
    expect(prompts("code")[0]).toContain("If the task is ambiguous");
    expect(prompts("code")[1]).toMatch(/Which\?\nThe user answered: Blue\nDark[^]*Why\?\nThe user answered: Because/);
    expect(prompts("code")[2]).toContain("Decide this yourself");
    expect(prompts("review")[0]).toMatch(/Blue[^]*Because[^]*How\?/);
    expect(result).toMatchObject({ output: { landed: true, rounds: 1 } });
  });

  test("can have more and longer choices than a checkpoint, and the coder gets the whole of the chosen one", async () => {
    const labels = ["a", "b", "c", "d", "e", "f"].map((end) => `${"long ".repeat(10)}${end}`);
    const script = { code: [asks(question("Which?", ...labels)), DONE] };
    const [{ choices, prompt }] = (await simulate(script)).inputs("question");
    expect([choices.length, prompt]).toEqual([5, expect.stringContaining(`6. ${labels[5]}`)]);
    const { prompts } = await simulate({ ...script, question: { result: { choice: choices[3] } } });
    expect(prompts("code")[1]).toContain(`The user answered: ${labels[3]}`);
  });

  test("stops the task if the user says so", async () => {
    const { result, names } = await simulate({ code: asks(question("Which?", "Red")), question: NO });
    expect(JSON.stringify(result)).toContain("you stopped the task");
    expect(names).not.toContain("land");
  });

  test("in an attempt names it, and only the picked attempt's answers reach the reviewer", async () => {
    const { prompts } = await simulate(
      {
        "/fanOut:attempts#0/b:attempt-1/turn:code#0": asks(question("First?", "Red")),
        "/fanOut:attempts#0/b:attempt-2/turn:code#0": asks(question("Second?", "Red")),
      },
      ATTEMPTS,
    );
    expect(prompts("question")[1]).toContain("The coder of attempt-2 asks: Second?");
    expect([prompts("review")[0].includes("First?"), prompts("review")[0].includes("Second?")]).toEqual([true, false]);
  });
});

describe("changed lines that did not run", () => {
  const passed = { status: "passed", output: "" };
  const tested = (ran: number) => {
    const notRun = ran === 3 ? [] : [{ path: "login.ts", ranges: [{ first: 40, last: 41 }] }];
    const lines = { total: 3, ran, notRun, notMeasured: [], moreNotMeasured: 0 };
    return { result: { evidence: { tests: { command: "t", before: passed, after: { ...passed, lines } } } } };
  };

  test("reach the coder once, and then the reviewer with the coder's explanation", async () => {
    const explains = { result: { status: "done", note: "Only a full disk gets there." } };
    const { prompts, result } = await simulate({ test: tested(1), code: [DONE, explains] });
    expect(prompts("code")).toEqual([expect.any(String), expect.stringContaining("login.ts:40-41")]);
    expect(prompts("review")).toEqual([expect.stringMatching(/1 of 3 changed lines ran. Not run: login.ts:40-41/)]);
    expect(prompts("review")[0]).toContain("Only a full disk");
    expect(result).toMatchObject({ output: { landed: true } });
  });

  test("include a line that ran partly, and a file that no test loads", async () => {
    const prompted = async (lines: object) => {
      const after = {
        ...passed,
        lines: { total: 1, ran: 1, notRun: [], notMeasured: [], moreNotMeasured: 0, ...lines },
      };
      const { prompts } = await simulate({
        test: { result: { evidence: { tests: { command: "t", before: passed, after } } } },
      });
      return [prompts("code")[1], prompts("review")[0]];
    };
    const partly = { ran: 0, notRun: [{ path: "login.ts", ranges: [{ first: 4, last: 4, partly: true }] }] };
    expect(await prompted(partly)).toEqual(Array(2).fill(expect.stringContaining("Partly ran: login.ts:4")));
    const notLoaded = { notMeasured: [{ path: "new.ts", use: "unread", noTestLoads: true }] };
    expect(await prompted(notLoaded)).toEqual(
      Array(2).fill(expect.stringContaining("No test loads this file: new.ts")),
    );
  });

  test("cost no turn if all ran, and none of the three that the coder has for real problems", async () => {
    expect((await simulate({ test: tested(3) })).prompts("code")).toHaveLength(1);
    const failed = (tree: string) => ({
      result: { evidence: { tree, tests: { command: "t", before: passed, after: { status: "failed", output: "" } } } },
    });
    const { prompts, names } = await simulate({ test: [tested(1), failed("a"), failed("b"), tested(1)] });
    expect([prompts("code").length, names.includes("decide")]).toEqual([4, false]);
  });
});

describe("edits by hand", () => {
  const EDITED = { result: { commit: "2".repeat(40) } };
  const OPENED = { result: { approved: false, edited: true } };
  const SAME = { result: {} };
  const before = { status: "passed", output: "" };
  const FAILED = { result: { evidence: { tests: { command: "t", before, after: { status: "failed", output: "" } } } } };

  test.each([
    ["the editor closes", { accept: [OPENED, YES], edits: [EDITED, SAME] }],
    ["the user says yes", { edits: [EDITED, SAME] }],
    ["they cannot be examined", { edits: [{ error: "a hook refuses" }, SAME] }],
  ])("are tested, reviewed and shown when %s", async (_title, script) => {
    const { names, prompts } = await simulate(script);
    expect(names).toMatch(/accept edits change test review restore accept edits land$/);
    expect(prompts("review").map((prompt) => prompt.includes("by hand"))).toEqual([false, true]);
  });

  test("that were not made neither land the change nor end the task", async () => {
    expect((await simulate({ accept: [OPENED, YES] })).names).toMatch(/restore accept edits accept edits land$/);
  });

  test("that fail the tests go back to the user, and not to the coder", async () => {
    const { names } = await simulate({ edits: EDITED, test: [SAME, FAILED], decide: NO });
    expect(names).toMatch(/accept edits change test decide despawn/);
  });

  test("are tested before anything lands anyway", async () => {
    const decide = { result: { choice: "land anyway" } };
    const { names, result } = await simulate({
      code: { result: { status: "blocked" } },
      decide,
      edits: [EDITED, SAME],
    });
    expect(names).toMatch(/decide edits change test review restore accept edits land$/);
    expect(result).toMatchObject({ output: { landed: true } });
  });

  test("are tested before a failed landing is retried", async () => {
    const land = [{ result: { landed: false, reason: "dirty-checkout" } }, { result: { landed: true } }];
    const { names } = await simulate({ land, edits: [SAME, EDITED, SAME] });
    expect(names).toMatch(/land decide edits change test review restore accept edits land$/);
  });

  test("that were approved stay when the coder resolves a conflict", async () => {
    const land = [{ result: { landed: false, reason: "conflict" } }, { result: { landed: true } }];
    const { names, prompts } = await simulate({ land, edits: [EDITED, SAME] });
    expect([names, prompts("code")[1]]).toEqual([
      expect.stringContaining("land rebase code"),
      expect.stringContaining("must not be undone"),
    ]);
  });

  test("that come with a note are pointed out to the coder", async () => {
    const { prompts } = await simulate({ accept: [note("Shorter"), YES], edits: [EDITED, SAME] });
    expect(prompts("code")[1]).toMatch(/Shorter[^]*must not be undone/);
  });

  test("keep an attempt that is not picked, and become part of the one that is", async () => {
    expect((await simulate({}, ATTEMPTS)).names).toMatch(/pick edits despawn remove reserve edits review/);
    const { names } = await simulate({ edits: [EDITED, EDITED, SAME] }, ATTEMPTS);
    expect(names).toMatch(/pick edits despawn reserve edits change test review/);
  });
});

describe("a note", () => {
  const noted = (lastingRule: string, more = {}) =>
    simulate({ accept: [note("Use tabs, always"), YES], "find-rule": { result: { lastingRule } }, ...more });

  test("that states a rule adds it to the next change, if the user accepts the offer", async () => {
    const { names, prompts } = await noted("Indent with tabs.");
    expect(names).toMatch(/find-rule rule code .* accept edits land$/);
    expect(prompts("rule")[0]).toContain("\n+ Indent with tabs.");
    for (const name of ["code", "review"]) expect(prompts(name)[1]).toMatch(/AGENTS\.md.*\nIndent with tabs\./);
  });

  test.each([
    ["states no rule", "", {}, 0],
    ["gives a rule of two lines", "One.\nTwo.", {}, 0],
    ["gives a rule with hidden text", "One.\u202E", {}, 0],
    ["the coder cannot judge", "One.", { "find-rule": { error: "down" } }, 0],
    ["the user does not want as a rule", "One.", { rule: NO }, 1],
    ["nobody confirms as a rule", "One.", { rule: { ...YES, after: "1h" } }, 1],
  ])("that %s only starts a round", async (_title, rule, more, offers) => {
    const { prompts, result } = await noted(rule, more);
    expect(prompts("rule")).toHaveLength(offers);
    expect(prompts("code")[1]).toMatch(/Use tabs, always$/);
    expect(result).toMatchObject({ output: { landed: true } });
  });
});

describe("a note that comes with a retry", () => {
  const decide = { result: { approved: true, choice: "retry", note: "Mind the gap" } };

  test.each([
    ["the coder is blocked", { code: [{ result: { status: "blocked" } }, DONE] }],
    ["landing has failed", { land: [{ error: "locked" }, { result: { landed: true } }] }],
  ])("reaches the coder and the reviewer if %s", async (_title, script) => {
    const { prompts, result } = await simulate({ ...script, decide });
    expect(prompts("code")[1]).toContain("The user writes: Mind the gap");
    expect(prompts("review").at(-1)).toContain("Mind the gap");
    expect(result).toMatchObject({ output: { landed: true, rounds: 2 } });
  });
});
