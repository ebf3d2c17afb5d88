/** `workflow-stall`: the most CPU time that a built-in takes on 4 MB without letting other runs continue. */
import { nextMacrotask } from "../../../shared/workflows/language/runtime/eventual.ts";
import { largePrograms } from "../../workflows/support/large-values.ts";
import { TestHost, outcomeOf } from "../../workflows/support/workflow-engine.ts";
import { type Report, benchLine } from "../support/line.ts";

function cpuMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1000;
}

export async function workflowStall(report: Report): Promise<void> {
  for (const [call, source] of largePrograms(4_000_000)) {
    let [longest, outcome]: [number, unknown] = [0, undefined];
    void new TestHost().start(source).result.then((result) => (outcome = outcomeOf(result)));
    while (outcome === undefined) {
      const before = cpuMs();
      await nextMacrotask();
      longest = Math.max(longest, cpuMs() - before);
    }
    const note = outcome === null ? "completed" : `stopped with ${JSON.stringify(outcome)}`;
    const about = { metric: call, unit: "ms", aim: "< 250", note };
    report(benchLine("workflow", about, [longest]), about);
  }
}
