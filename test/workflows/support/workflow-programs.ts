/** Workflow programs that together use every effect and scope, for tests of the engine and of the host. */
import type { Json } from "../../../shared/core/contract/canonical.ts";

export type SampleProgram = {
  readonly name: string;
  /**
   * What a real space must provide.
   * - `endpoint`: `cotal.input.endpoint` has a command `echo` that returns its arguments.
   * - `approver`: someone approves the checkpoint `accept`, and no other.
   * - `agents`: the personas `coder` and `reviewer` finish their turns and answer `{ approved: true }`.
   */
  readonly needs?: "endpoint" | "approver" | "agents";
  readonly source: string;
  /** The same behaviour as a simulation script. */
  readonly script?: Json;
  /** It depends neither on timing nor on the run's id. */
  readonly output: Json;
};

/** Apart from the others, because a real space would need an online starter and an agent program for it. */
export const PARTICIPANT_PROGRAM: SampleProgram = {
  name: "a participant and an inline persona",
  source: `
    const me = await participant();
    const critic = await spawn({ name: "critic", prompt: "Find flaws." });
    const { to } = await turn(critic, { name: "review" });
    cotal.output([me.kind, to.kind, (await turn(to, { name: "decide" })).note]);`,
  script: { review: { result: { status: "handoff", to: "participant" } }, decide: { result: "Ship it.", after: "1h" } },
  output: ["participant", "participant", "Ship it."],
};

export const SAMPLE_PROGRAMS: readonly SampleProgram[] = [
  {
    name: "sleep, post and wait",
    source: `
      const before = await once(() => now(), { name: "start" });
      await sleep("5ms");
      await cotal.post("general", "drew " + random() + " at " + now(), { name: "report" });
      const missed = await wait(message("general", { matches: "nobody writes this" }), { name: "missed", timeout: "20ms" });
      const quiet = await wait(idle(channel("quiet"), "10ms"), { name: "quiet" });
      cotal.output([now() - before >= 5, missed, quiet.channel]);`,
    script: { missed: { after: "1h" }, quiet: { result: { channel: "quiet" }, after: "10ms" } },
    output: [true, null, "quiet"],
  },
  {
    name: "nested parallel, race and fanOut",
    source: `
      const double = async (n) => { await sleep(n + "ms"); return n * 2; };
      cotal.output(await parallel({
        first: () => race({
          slow: () => parallel({ a: () => sleep("1h"), b: () => sleep("2h") }),
          quick: () => double(4),
        }),
        all: () => fanOut([3, 1, 2], double, { name: "numbers", concurrency: 2 }),
      }));`,
    output: { first: { winner: "quick", index: "quick", value: 8 }, all: [6, 2, 4] },
  },
  {
    name: "a failing branch",
    source: `
      try {
        await parallel({
          waiting: async () => { try { await sleep("1h"); } finally { throw "finally ran"; } },
          failing: async () => { await sleep("2ms"); throw { reason: "broken" }; },
        });
      } catch (error) {
        await sleep("1ms");
        cotal.output(error);
      }`,
    output: { reason: "broken" },
  },
  {
    name: "expired checkpoints and waitUntil",
    source: `
      const codeOf = async (step) => { try { await step(); } catch (error) { return error.code; } };
      cotal.output([
        (await checkpoint("optional", "Continue?", { timeout: "10ms", onExpiry: "proceed" })).status,
        await codeOf(() => checkpoint("urgent", "Continue?", { timeout: "10ms", onExpiry: "escalate", to: "cli" })),
        await codeOf(() => waitUntil(() => false, { name: "never", every: "10ms", deadline: "15ms" })),
      ]);`,
    script: { checkpoint: { after: "1h" } },
    output: ["expired", "L4007", "L4023"],
  },
  {
    name: "child runs and clean-ups",
    source: `
      const source = 'await sleep("2ms"); assert(cotal.input > 0, "too small"); cotal.output(cotal.input * 2);';
      const double = (n) => cotal.child(n, { name: "double", source });
      const { value } = await race({
        locked: async () => {
          await cotal.defer((ending) => cotal.post("general", ending, { name: "unlock" }), { name: "unlock" });
          await sleep("1h");
        },
        work: () => fanOut([1, 2], double, { name: "numbers" }),
      });
      try { await double(0); } catch (error) { cotal.output([value, error.code]); }`,
    script: {
      double: [{ result: 2, after: "2ms" }, { result: 4 }, { error: { code: "L4103", message: "too small" } }],
    },
    output: [[2, 4], "L4103"],
  },
  {
    name: "calls",
    needs: "endpoint",
    source: `
      const echo = (text) => cotal.call(cotal.input.endpoint, "echo", { text }, { name: "echo" });
      const first = await echo("one");
      const last = await waitUntil(() => echo(first.text + " two"), { name: "poll", every: "5ms", deadline: "1h" });
      cotal.output(last.text);`,
    script: { echo: [{ result: { text: "one" } }, { result: { text: "one two" }, after: "1ms" }] },
    output: "one two",
  },
  {
    name: "an answered checkpoint",
    needs: "approver",
    source: `
      const { value } = await race({ late: () => sleep("1h"), answer: () => checkpoint("accept", "Accept?") });
      cotal.output([value.status, value.value.approved]);`,
    script: { accept: { after: "1s" } },
    output: ["resolved", true],
  },
  {
    name: "agents",
    needs: "agents",
    source: `
      const team = await parallel({ coder: () => spawn("coder"), reviewer: () => spawn("reviewer") });
      await monitor(team.coder);
      await wait(replied(team.coder), { timeout: "10ms" });
      await notify([team.coder], { decision: "scope", outcome: "small" });
      const work = await race({
        crashed: () => wait(down(team.coder)),
        finished: () => fanOut(["a", "b"], (part) => turn(team.coder, { name: "work", prompt: part }), { name: "parts" }),
      });
      const verdict = await conclave(
        values(team),
        () => ask(team.reviewer, { name: "verdict", schema: { approved: "boolean" }, attempts: 2 }),
        { name: "meeting" },
      );
      await cotal.despawn(team.reviewer);
      cotal.output([work.value.map((result) => result.status), verdict.approved]);`,
    script: {
      wait: { after: "1h" },
      work: { after: "1s" },
      verdict: [{ result: null }, { result: { approved: true } }],
    },
    output: [["done", "done"], true],
  },
];
