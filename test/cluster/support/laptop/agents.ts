/** The laptop's work with managed agents. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { approvalsOf } from "../../../../shared/checkpoints/client/approvals.ts";
import { isCode } from "../../../../shared/core/broker/errors.ts";
import { agentsOf } from "../../../../exports/source/agents.ts";
import { ErrorCode } from "../../../../shared/sdk/index.ts";
import { plannedTask } from "../../../support/agents/coding-agent.ts";
import { until } from "../../../support/until.ts";
import { log, root } from "../client/process.ts";
import type { Work } from "../client/work.ts";
import { dataDirectory } from "../deployment.ts";
import { readInbox } from "../everyday/messages.ts";
import { ANSWER_LIMIT_MS, type User, cotal, openSession } from "../everyday/user.ts";
import { type MachineName, SPACE, machinesWith } from "../topology.ts";
import { landedLines, turnGate } from "./project.ts";

const POLL_MS = 2000;

/** Each manager has an agent. A request crashes it, waits for its restart, and has it answer a message. */
export async function crashingAgents(user: User): Promise<Work[]> {
  await cotal(user, "actor", "grant", "lead", "--capability", "spawn", "--subscribe", ">", "--publish", ">");
  const session = await openSession(user, "lead");
  const agents = agentsOf(session);
  const untilAnswered = readInbox(user, session);

  /** A manager that has lost its disk has a new id, and needs a new agent. */
  const findOrSpawn = async (machine: MachineName) => {
    const on = readFileSync(join(dataDirectory(root, machine, "manager"), SPACE, "instance"), "utf8").trim();
    const name = `helper_${on}`;
    return agents.get(name).catch((thrown: unknown) => {
      if (!isCode(thrown, ErrorCode.NotFound)) throw thrown;
      return agents.spawn({ persona: "helper", name, on, supervise: { maxRestarts: 10 } });
    });
  };
  const crashAndAsk = async (machine: MachineName, id: string): Promise<undefined> => {
    const { owner, name, runnerPid } = await findOrSpawn(machine);
    // Without a runner, it has yet to recover from an earlier crash.
    if (runnerPid !== undefined) process.kill(runnerPid, "SIGKILL");
    const hasRestarted = async (): Promise<boolean | string> => {
      await sleep(POLL_MS);
      const agent = await agents.get(name);
      return (agent.state === "idle" && agent.runnerPid !== runnerPid) || `${agent.state}: ${agent.detail}`;
    };
    await until(`${name} has restarted`, hasRestarted, ANSWER_LIMIT_MS);
    await session.dm(`${owner}.${name}`, `${id}.`);
    await untilAnswered(`${id}.`);
  };
  return machinesWith("manager").map((needs) => ({ kind: "agent", needs, perform: (id) => crashAndAsk(needs, id) }));
}

/** `cotal do`, which must land its change on the Git server exactly once. */
export async function tasks(user: User): Promise<Work> {
  const approvals = approvalsOf(await openSession(user, "cli"));
  const approveChanges = async (): Promise<void> => {
    for (const waiting of await approvals.list())
      if (waiting.approval.prompt.includes("Land this change")) await approvals.approve(waiting);
  };
  // A person answers again if the question is still there.
  const keepApproving = async (): Promise<never> => {
    for (;;)
      await sleep(POLL_MS)
        .then(approveChanges)
        .catch((error: unknown) => log("approver", error));
  };
  void keepApproving();
  return {
    kind: "task",
    perform: async (id, acknowledge) => {
      await cotal(user, ...plannedTask({ turns: [turnGate(root).script(id)] }), "--check", "test");
      acknowledge(id);
      assert.deepEqual(landedLines(root, id), [id]);
      return id;
    },
    readBack: async (id) => landedLines(root, id),
  };
}
