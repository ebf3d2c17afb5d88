/** Says what an unfinished run is waiting for. */
import { isRequestOf } from "../../../cli/workflows/run/held-agents.ts";
import type { AgentInfo } from "../../../shared/sdk/agents/index.ts";
import { hasDeadline } from "../../../shared/checkpoints/contract/deadline.ts";
import { isObject } from "../../../shared/core/contract/json.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import type { Approval } from "../../../shared/sdk/index.ts";
import type { Run, RunStep } from "../../../shared/workflows/client/index.ts";
import { takesAnswer } from "../../../shared/workflows/contract/waiting.ts";
import { agentLabel } from "../../../shared/agents/contract/persona-label.ts";

/** `on` says who or what ends the wait. `until` is when a sleep ends, or any other wait expires. */
export type Wait = {
  readonly on: "you" | "person" | "agent" | "timer" | "other";
  readonly text: string;
  readonly until?: number | undefined;
};

export type WaitContext = {
  /** The user, as `owner.actor`. */
  readonly me: string;
  /** What the user may answer, or `undefined` if that could not be read. */
  readonly approvals: readonly Approval[] | undefined;
  /** Whether the user may answer the approvals of its owner's runs. */
  readonly mayApprove: boolean;
  readonly agents: readonly AgentInfo[];
};

type Subject = Pick<Run, "runId" | "startedBy" | "budget">;

const ownerOf = (id: string): string | undefined => id.split(".")[0];

/** `steps` are the run's innermost pending steps. What the user must do comes first. */
export function waitsOf(run: Subject, steps: readonly RunStep[], context: WaitContext): Wait[] {
  const question = run.budget?.question;
  const isMine = context.approvals?.some(({ id }) => id === question?.id) === true;
  // A budget's question suspends the run's agents, so it comes before their turns.
  const waits = [
    ...(question === undefined ? [] : [forPerson(run, "the budget needs approval", isMine, context)]),
    ...steps.map((step) => {
      const wait = waitOf(run, step, context);
      const until = Math.min(step.deadline ?? Infinity, wait.until ?? Infinity);
      return { ...wait, until: hasDeadline(until) ? until : undefined };
    }),
  ];
  return waits.toSorted((a, b) => Number(b.on === "you") - Number(a.on === "you"));
}

function forPerson({ startedBy }: Subject, what: string, isMine: boolean, context: WaitContext): Wait {
  if (isMine) return { on: "you", text: `Waiting for you: ${what}` };
  // A question of the user's own run is missing from the approvals just before it is asked and after it is answered.
  const isUncertain =
    context.approvals === undefined || (context.mayApprove && ownerOf(startedBy) === ownerOf(context.me));
  return { on: "person", text: `Waiting for ${isUncertain ? "an answer" : "someone else"}: ${what}` };
}

function waitOf(run: Subject, step: RunStep, context: WaitContext): Wait {
  const { kind, name = kind, participant } = step;
  const approvals = context.approvals ?? [];
  if (takesAnswer(step)) {
    const isListed = approvals.some(
      ({ endpoint, approval: { details } }) =>
        endpoint === EndpointName.Workflow &&
        isObject(details) &&
        details["runId"] === run.runId &&
        details["step"] === step.name,
    );
    return forPerson(run, name, isListed || participant?.id === context.me, context);
  }
  if (kind === "sleep") return { on: "timer", text: "Sleeping" };
  if (step.agent === undefined) return { on: "other", text: `Waiting for ${subjectOf(step)}` };
  const label = agentLabel(step.agent);
  if (kind === "spawn") return { on: "agent", text: `Waiting for ${label} to start` };
  const agent = context.agents.find((each) => each.name === step.agent);
  const request = agent && approvals.find((approval) => isRequestOf(agent, approval));
  if (request !== undefined)
    return { ...forPerson(run, `${label} asks for permission`, true, context), until: request.deadline };
  const isHeld = agent !== undefined && agent.state !== "working" && agent.state !== "idle";
  const problem = agent?.detail ?? (isHeld ? agent.state : undefined);
  return { on: "agent", text: `Waiting for ${label}: ${name}${problem === undefined ? "" : ` (${problem})`}` };
}

function subjectOf({ kind, name, input }: RunStep): string {
  const { endpoint, command, event } = isObject(input) ? input : {};
  const channel = isObject(event) && event["event"] === "message" ? event["channel"] : undefined;
  if (kind === "call" && typeof endpoint === "string") return `a reply from ${endpoint}`;
  if (kind === "exec" && typeof command === "string") return `the command ${command}`;
  if (kind === "wait" && typeof channel === "string") return `a message in #${channel}`;
  const subject = SUBJECTS[kind] ?? `the ${kind} step`;
  return name === undefined ? subject : `${subject}: ${name}`;
}

const SUBJECTS: Readonly<Record<string, string>> = {
  wait: "an event",
  receive: "a signal",
  waitUntil: "a condition",
  child: "a child run",
};
