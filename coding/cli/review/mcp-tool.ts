/**
 * The MCP tool with which an agent that the user runs asks for `cotal review`. It is here, and not with the other tools,
 * because it reads the user's checkout, which a managed agent must not do.
 */
import { z } from "zod";
import { PROGRAMS } from "../../../shared/agents/programs/programs.ts";
import { REVIEW_WORKFLOW } from "../../contract/task.ts";
import { badRequest } from "../../../shared/core/contract/errors.ts";
import { keepEnd } from "../../../shared/core/contract/shorten.ts";
import { CapabilityName } from "../../../shared/endpoints/contract/wire/capabilities.ts";
import { formatObject } from "../../../shared/mcp/format.ts";
import { type Tool, type ToolContext, defineTool } from "../../../shared/mcp/tool.ts";
import { runsOf } from "../../../shared/workflows/client/runs.ts";
import { MAX_WAIT_MS, type Run, isActive } from "../../../shared/workflows/contract/shapes.ts";
import { checkedWorkspace } from "../../../cli/agents/project.ts";
import type { Output } from "../../../cli/core/output/output.ts";
import type { Invocation } from "../../../cli/program.ts";
import type { McpOptions } from "../../../cli/mcp/options.ts";

/** Codex gives a tool 60 seconds. */
const WAIT_MS = 35_000;
const MAX_OUTPUT_LENGTH = 2000;
const UNKNOWN_AUTHOR =
  "Cotal does not know which program you are, so the reviewer may be your own program. Tell your user that.";

/** Models often send an empty string for an argument that they mean to omit. */
const text = z.preprocess((value) => (value === "" ? undefined : value), z.string().max(10_000).optional());

/** It has no argument that names a command, lifts the sandbox or grants the reviewer more rights. */
const Input = z.object({
  task: text.describe("What the change is meant to do"),
  branch: text.describe("Default: the current branch with all uncommitted work"),
  base: text,
  pr: z.int().min(0).optional(),
  reviewer: text.describe("Such as codex. Default: another program than you"),
  sandbox: z.boolean().optional().describe("Confines the reviewer, so that it needs no approvals"),
  id: text.describe("Waits for this review instead of starting one"),
});
type Input = z.infer<typeof Input>;

export function reviewTool(invocation: Invocation<McpOptions>): Tool {
  return defineTool({
    name: "cotal_review",
    description:
      "Run the project's tests on a change, and have another agent review it and prove its findings with tests.",
    input: Input,
    allowed: ({ capabilities }) =>
      [CapabilityName.Run, CapabilityName.Spawn].every((each) => capabilities.includes(each)),
    run: async (args, context) => {
      const notes = programOf(invocation, context) === undefined ? [UNKNOWN_AUTHOR] : [];
      const runId = args.id ?? (await start({ ...invocation, out: collecting(invocation.out, notes) }, args, context));
      return formatObject({ id: runId, ...(await describeRun(await awaitEnd(context, runId))), notes });
    },
  });
}

/** The caller's program, from a client's name such as `codex-mcp-client`, or else an actor's such as `claude-2`. */
function programOf({ options }: Invocation<McpOptions>, { clientName }: ToolContext): string | undefined {
  const firstWords = [clientName, options.as].map((name) => name?.toLowerCase().split(/[^a-z]/)[0] ?? "");
  return firstWords.find((word) => Object.hasOwn(PROGRAMS, word));
}

/** Standard output belongs to the protocol, and the agent should learn of warnings. */
function collecting(out: Output, notes: string[]): Output {
  const add = (...lines: readonly string[]): void => void notes.push(...lines);
  return {
    ...out,
    json: false,
    item: (_item, ...lines) => add(...lines),
    lines: add,
    note: add,
    notice: (_item, line) => add(line),
  };
}

async function start(invocation: Invocation<McpOptions>, args: Input, caller: ToolContext): Promise<string> {
  const { session } = caller;
  const { task, branch, base, pr = 0, reviewer, sandbox } = args;
  if (pr > 0 && (branch ?? base) !== undefined)
    throw badRequest("pr cannot be combined with branch or base", "omit them");
  // Imported on demand, because every session of the agent starts this server.
  const { prepareReview } = await import("./prepare.ts");
  const target = invocation.target();
  const context = {
    target,
    session,
    project: await checkedWorkspace(invocation, target, session),
    out: invocation.out,
  };
  const wanted =
    pr > 0 ? ({ kind: "pull-request", pull: { number: pr } } as const) : ({ kind: "branch", branch, base } as const);
  const prepared = await prepareReview(
    context,
    wanted,
    { task, ...(sandbox === true && { sandbox }), ...(reviewer !== undefined && { reviewer }) },
    programOf(invocation, caller),
  );
  invocation.out.note(...prepared.plan.map((row) => row.join(": ")));
  return (await runsOf(session).start(prepared.args)).runId;
}

async function awaitEnd({ session, signal }: ToolContext, runId: string): Promise<Run> {
  const deadline = Date.now() + WAIT_MS;
  for (;;) {
    const run = await runsOf(session).get(runId, { waitMs: MAX_WAIT_MS });
    if (run.name !== REVIEW_WORKFLOW)
      throw badRequest(`run ${runId} is not a review`, "use the id that this tool returned");
    if (!isActive(run.state) || signal.aborted || Date.now() >= deadline) return run;
  }
}

async function describeRun(run: Run): Promise<object> {
  const { resultOf, reviewLines } = await import("./report.ts");
  const result = resultOf(run);
  if (result === undefined) {
    const waiting =
      "call this tool again with this id; if that takes long, your user may have to answer cotal approvals";
    return {
      state: run.state,
      passed: false,
      error: run.error?.message,
      next: run.endedAt === undefined ? waiting : undefined,
    };
  }
  const { passed, summary, problems, change } = result;
  const { after, byName } = change.evidence?.tests ?? {};
  const printed = after?.status === "passed" ? undefined : (byName?.output ?? after?.output);
  const output = printed === undefined ? undefined : keepEnd(printed, MAX_OUTPUT_LENGTH, "…");
  return { state: run.state, passed, summary, report: reviewLines(result).join("\n"), testOutput: output, problems };
}
