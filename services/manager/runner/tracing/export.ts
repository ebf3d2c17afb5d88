/** Lets a runner export spans with its manager's settings. */
import { activeTracer, startTracing } from "../../../../shared/core/tracing/tracer.ts";
import type { RunnerContext } from "../context.ts";
import type { Transcript } from "../transcript.ts";

/** The agents of the shared process have one exporter. */
const transcripts = new Set<Transcript>();

/** Never rejects. */
export async function exportSpans({ tracing, transcript, ended }: RunnerContext): Promise<void> {
  if (tracing === undefined) return;
  transcripts.add(transcript);
  ended.addEventListener("abort", () => transcripts.delete(transcript));
  await startTracing("cotal-agent", report, tracing);
}

function report({ message }: Error): void {
  for (const transcript of transcripts) transcript.add("runner", `Cannot export traces: ${message}`);
}

export const flushSpans = async (): Promise<void> => activeTracer()?.flush();
