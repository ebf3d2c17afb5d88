/** Measures what a space stores, and starts the run with which the manual sizes storage. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { NatsConnection } from "@nats-io/transport-node";
import { approvalsOf } from "../../../shared/sdk/index.ts";
import { api } from "../broker/raw-jetstream.ts";
import { until } from "../until.ts";
import type { WorkflowSpace } from "../workflows/workflow-space.ts";

/** The bytes that count against the space's storage limit. */
export const storedBytes = async (store: NatsConnection): Promise<number> =>
  Number((await api(store, "INFO"))["storage"]);

/** Lists the subjects of all streams. */
export async function storedSubjects(store: NatsConnection): Promise<string[]> {
  const streams = (await api(store, "STREAM.NAMES"))["streams"] as string[];
  const infos = await Promise.all(streams.map((name) => api(store, `STREAM.INFO.${name}`, { subjects_filter: ">" })));
  return infos.flatMap((info) => Object.keys((info["state"] as { subjects?: object }).subjects ?? {}));
}

export function writeAskingPersona({ folder }: Pick<WorkflowSpace, "folder">): void {
  const command = JSON.stringify([process.execPath, join(import.meta.dirname, "../agents/asking-agent.mjs")]);
  writeFileSync(join(folder, "builder.md"), `---\ncommand: ${command}\n---\nHelp.\n`);
}

/** Completes a run with one spawn, one turn and one tool approval. Needs `writeAskingPersona`. */
export async function finishAgentRun(space: WorkflowSpace): Promise<string> {
  const runId = await space.startRun('await turn(await spawn("builder"), { name: "build", prompt: "make" });');
  const approvals = approvalsOf(space.session);
  await until("the agent asks for an approval", async () => {
    const request = (await approvals.list()).find(({ approval }) => approval.source?.startsWith("agent "));
    if (request !== undefined) await approvals.approve(request.id);
    return request !== undefined;
  });
  await space.runs.result(runId);
  await space.untilState(runId, "completed");
  return runId;
}
