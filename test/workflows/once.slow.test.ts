/** `once`, with an agent that crashes or whose model fails after it has done the work. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, test } from "vitest";
import { runsOf } from "../../shared/workflows/client/index.ts";
import { type ManagedSpace, startManagedSpace } from "../support/spaces/managed-space.ts";

let space: ManagedSpace;

beforeAll(async () => {
  space = await startManagedSpace({}, undefined, ["workflow"]);
  const command = [process.execPath, join(import.meta.dirname, "support/paying-agent.mjs")];
  space.writePersona("clerk", `command: ${JSON.stringify(command)}`);
});

afterAll(() => space.stop());

test.concurrent.for([
  ["once", "crash", 1, /L4000.*may or may not have done the work/],
  ["once", "fail", 1, /L4000.*may or may not have done the work/],
  ["once", "succeed", 1, /^r$/],
  ["plain", "crash", 2, /^r$/],
  ["plain", "fail", 2, /^r$/],
] as const)(
  "a %s ask whose first prompt does %s pays %i times",
  async ([kind, mishap, payments, expected], { expect }) => {
    const file = join(space.root, `${kind}.${mishap}`);
    const source = `const clerk = await spawn("clerk");
    const pay = () => ask(clerk, { name: "pay", prompt: "Pay to " + cotal.input + " now", schema: { receipt: "string" } });
    try { cotal.output((await ${kind === "once" ? 'once(pay, { name: "payment" })' : "pay()"}).receipt); }
    catch (error) { cotal.output(error.code + " " + error.message); }`;
    const runs = runsOf(space.session);
    const { output } = await runs.result((await runs.start({ source, input: file })).runId);
    expect([output, readFileSync(file, "utf8")]).toEqual([expect.stringMatching(expected), "paid\n".repeat(payments)]);
  },
);
