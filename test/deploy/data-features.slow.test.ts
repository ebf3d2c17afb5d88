/** A rollback finds the stored data that 0.6.0 cannot use, for as long as it is in use. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { findUses } from "../../cli/deployment/release/check-data.ts";
import { DATA_FEATURES } from "../../cli/deployment/release/data-features.ts";
import { signedIn } from "../../shared/local/signed-in.ts";
import { agentsOf } from "../../shared/sdk/agents/agents.ts";
import { type Session, connect } from "../../shared/sdk/index.ts";
import { runsOf } from "../../shared/workflows/client/index.ts";
import { pack } from "../../shared/workflows/language/syntax/bundle.ts";
import { withDaemons } from "../support/programs/cli.ts";
import { type LocalSpace, startLocalSpace } from "../support/spaces/local-space.ts";
import { personaText } from "../support/spaces/managed-space.ts";

let space: LocalSpace;
let owner: Session;
const server = () => `127.0.0.1:${space.port}`;

beforeAll(async () => {
  space = await startLocalSpace(withDaemons("manager", "workflow"));
  owner = await connect({ servers: [server()], credentials: signedIn({ actor: "cli", state: space.state }) });
});

afterAll(async () => {
  await owner.close();
  await space.stop();
});

const uses = () => findUses({ state: space.state, server: server(), space: "main" }, Object.keys(DATA_FEATURES));

test("a large program counts until its run has ended and its schedule is deleted", async () => {
  const runs = runsOf(owner);
  const waiting = 'await checkpoint("go", "Continue?", { timeout: "1d" });';
  const builtIn = { file: "node_modules/cotal/large.ts", aliases: [], source: `// ${"x".repeat(256 * 1024)}` };
  const source = pack(waiting, [builtIn]);
  await runs.start({ source: waiting });
  const { runId } = await runs.start({ source });
  await runs.setSchedule({ schedule: "yearly", cron: "0 0 29 2 *", source });

  expect(await uses()).toEqual([expect.stringContaining(`run ${runId}`), expect.stringContaining("schedule yearly")]);

  await runs.cancel(runId);
  await runs.deleteSchedule("yearly");
  await expect.poll(uses).toEqual([]);
});

test("a persona counts only while it keeps its conversations apart", async () => {
  const define = (value: string) =>
    agentsOf(owner).definePersona("helper", personaText("agent: scripted", `conversations: ${value}`));
  await define("per-thread");
  expect(await uses()).toEqual([expect.stringContaining("persona helper")]);
  await agentsOf(owner).definePersona("helper", personaText("agent: a2a", "url: http://triage:9000"));
  expect(await uses()).toEqual([expect.stringContaining("agent: a2a")]);
  await define("shared");
  expect(await uses()).toEqual([]);
});

test("a request, and a run that will send one, count until they have ended", async () => {
  const request = await owner.request({ role: "helper" }, "hello");
  const source = `await checkpoint("go", "Continue?", { timeout: "1d" });
await cotal.request({ role: "helper" }, "hello", { name: "ask" });`;
  const { runId } = await runsOf(owner).start({ source });

  expect(await uses()).toEqual([expect.stringContaining(request.id), expect.stringContaining(runId)]);

  await request.cancel();
  await runsOf(owner).cancel(runId);
  await expect.poll(uses).toEqual([]);
});
