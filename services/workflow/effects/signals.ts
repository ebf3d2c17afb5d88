/** `cotal.signal` and `cotal.receive`: values for a running program from its other branches, its children and its owner. */
import { ErrorCode } from "../../../shared/core/contract/errors.ts";
import type { EffectRequest } from "../../../shared/workflows/language/types.ts";
import { workflowKey } from "../../../shared/workflows/rows/runs.ts";
import { type Topic, appendSignal, countSignals, readSignal } from "../store/signals.ts";
import { watchRows } from "../store/store.ts";
import { type Effect, type EffectContext, type Progress, succeeded, waiting } from "./effect.ts";
import { failedStep } from "../runs/failures.ts";

function topicOf({ row }: EffectContext, { input: { topic, to } }: EffectRequest<"signal">): Topic | undefined {
  const runId = to === "parent" ? row.parent?.run : row.runId;
  return runId === undefined ? undefined : { runId, topic };
}

export const signal: Effect<"signal"> = {
  prepare: async (run, request) => {
    const topic = topicOf(run, request);
    return topic === undefined ? 0 : countSignals(run.host.store, topic);
  },
  advance: async (run, request) => {
    const { host, row } = run;
    const topic = topicOf(run, request);
    if (topic === undefined) return failedStep({ code: ErrorCode.NotFound, message: "this run has no parent" });
    const { value } = request.input;
    const stored = { id: request.requestId, value, from: row.runId, at: host.now() };
    return succeeded({ index: await appendSignal(host.store, topic, Number(request.external), stored), value });
  },
};

async function peek({ host, row }: EffectContext, request: EffectRequest<"receive">): Promise<Progress | undefined> {
  const { topic, index } = request.input;
  const found = await readSignal(host.store, { runId: row.runId, topic }, index);
  return found && succeeded({ value: found.value, from: found.from }, Math.max(found.at, request.startedAt));
}

export const receive: Effect<"receive"> = {
  advance: async (run, request) => {
    const key = workflowKey.signal(run.row.runId, request.input.topic, request.input.index);
    return (await peek(run, request)) ?? waiting({ watches: [watchRows(run.host.store.workflow, key, 0)] });
  },
  peek,
};
