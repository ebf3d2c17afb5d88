/** Everyday clients that call services and run workflows. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { Session } from "../../../../shared/sdk/index.ts";
import { runsOf } from "../../../../shared/workflows/client/runs.ts";
import { approvalsOf } from "../../../../shared/checkpoints/client/approvals.ts";
import { PLANNED_PERSONA, plannedTask } from "../../../support/agents/coding-agent.ts";
import type { CliResult } from "../../../support/programs/cli.ts";
import { until } from "../../../support/until.ts";
import { ORDERS, type Orders } from "./orders.ts";
import { ANSWER_LIMIT_MS, type Request, type User, cotal, openSession, startCotal, startExample } from "./user.ts";

const NOTES = "com.example.notes";
const POLL_MS = 1000;
const WRITES_PER_REQUEST = 10;
const LOOP = `for (const id of cotal.input.ids) await cotal.call("${ORDERS}", cotal.input.command, id, { name: "write" });`;

const idsOf = (id: string, length = WRITES_PER_REQUEST): string[] => Array.from({ length }, (_, n) => `${id}${n}`);

async function openCustomer(user: User, actor: string): Promise<Session> {
  await cotal(user, "actor", "grant", actor, "--capability", ORDERS, "--capability", "run");
  return openSession(user, actor);
}

export async function caller(user: User, orders: Orders): Promise<Request> {
  const session = await openCustomer(user, "customer");
  return async (id) => {
    for (const order of idsOf(id)) {
      await session.endpoints.call(ORDERS, orders.newestCommand(), order);
      assert.equal(orders.writes.get(order), 1);
    }
  };
}

/** Each request starts `count` runs at once, which each loop over a number of writes. */
export const loopingRuns =
  (count: number, writes = WRITES_PER_REQUEST) =>
  async (user: User, orders: Orders): Promise<Request> => {
    const runs = runsOf(await openCustomer(user, `starter_${count}_${writes}`));
    const run = async (id: string): Promise<void> => {
      const ids = idsOf(`${id}-`, writes);
      const { runId } = await runs.start({ source: LOOP, input: { ids, command: orders.newestCommand() } });
      const { state, error } = await runs.result(runId);
      assert.equal(state, "completed", error?.message ?? state);
      for (const order of ids) assert.equal(orders.writes.get(order), 1);
    };
    return (id) => Promise.all(idsOf(id, count).map(run));
  };

export async function ownService(user: User): Promise<Request> {
  await cotal(user, "endpoint", "assign", NOTES, "--owner", "me");
  await startExample(user, "services/services.md", "notes.mjs");
  const status = async () => (await cotal(user, "service", "list"))[0]!;
  await cotal(user, "approve", String((await status()).approval));
  await cotal(user, "whoami", "--as", "student");
  await cotal(user, "service", "allow", NOTES, "student");
  await until("the service is ready", async () => JSON.stringify(await status()).includes('"ready"'));
  const session = await openSession(user, "student");
  return async (id) => assert.equal((await session.endpoints.call(NOTES, "search", id)).data, `2 notes about ${id}`);
}

/** A request waits for the schedule's next run to complete. */
export async function schedule(user: User): Promise<Request> {
  const runs = runsOf(await openCustomer(user, "scheduler"));
  const input = { ids: ["scheduled"], command: "place" };
  await runs.setSchedule({ schedule: "orders", source: LOOP, input, cron: "*/10 * * * * *" });
  let previous: string | undefined;
  return async () => {
    const latest = async () => (await sleep(POLL_MS).then(runs.schedules))[0]?.lastRunId;
    await until("the schedule starts a run", async () => (await latest()) !== previous, ANSWER_LIMIT_MS);
    previous = await latest();
    const { state, error } = await runs.result(previous!);
    assert.equal(state, "completed", error?.message ?? state);
  };
}

/** What `task` needs in the manager's workspace. */
export const PROJECT_FILES = {
  ...PLANNED_PERSONA,
  "cotal.yaml": "apiVersion: cotal/v1\nkind: Mesh\ncommands:\n  test: { command: [test, -f, NOTES.md] }\n",
};

export async function task(user: User): Promise<Request> {
  const approvals = approvalsOf(await openSession(user, "cli"));
  await approvals.list();
  return async (id) => {
    // A request that fails in a fault leaves its task running, so the changes of two tasks must not conflict.
    const ownFile = `${id}.md`;
    const args = [...plannedTask({ turns: [{ "NOTES.md": "Notes", [ownFile]: id }] }), "--check", "test"];
    let result: CliResult | undefined;
    void startCotal(user, ...args).ended.then((ended) => (result = ended));
    const approveUntilEnded = async (): Promise<boolean> => {
      await sleep(POLL_MS);
      for (const waiting of await approvals.list()) {
        assert.match(waiting.approval.prompt, /Land this change/);
        await approvals.approve(waiting);
      }
      return result !== undefined;
    };
    await until("cotal do has ended", approveUntilEnded, 2 * ANSWER_LIMIT_MS);
    assert.equal(result!.code, 0, `${result!.out.slice(-600)} ${result!.err}`);
    assert.ok(readFileSync(join(user.project, ownFile), "utf8").includes(id), "the change has not landed");
  };
}
