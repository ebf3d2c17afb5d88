/** The tasks of a workflow. The first message starts a run, and later ones answer its checkpoints. */
import type { Message } from "@a2a-js/sdk";
import { ContentTypeNotSupportedError, RequestMalformedError } from "@a2a-js/sdk/errors";
import { choicesIn } from "../../../shared/checkpoints/contract/choices.ts";
import { eachPage } from "../../../shared/core/async/each-page.ts";
import { isObject } from "../../../shared/core/contract/json.ts";
import type { A2aTask } from "../../../shared/requests/contract/a2a-tasks.ts";
import { runsOf } from "../../../shared/workflows/client/runs.ts";
import { type Run, type RunStep, isActive } from "../../../shared/workflows/contract/shapes.ts";
import { takesAnswer } from "../../../shared/workflows/contract/waiting.ts";
import type { CallContext } from "./context.ts";
import type { Progress } from "./progress.ts";

type RunWork = Extract<A2aTask["work"], { runId: string }>;

/** The message's text, or its data, or `{ text, data }` if it has both. */
export function inputOf({ parts }: Message): unknown {
  const texts = parts.flatMap(({ content }) => (content?.$case === "text" ? [content.value] : []));
  const values = parts.flatMap(({ content }) => (content?.$case === "data" ? [content.value as unknown] : []));
  if (values.length > 1 || texts.length + values.length < parts.length)
    throw new ContentTypeNotSupportedError("a workflow takes only text and one data part");
  const [text, data] = [texts.join("\n"), values[0]];
  if (data === undefined) return text;
  return texts.length === 0 ? data : { text, data };
}

/** Returns the checkpoint's value. An empty or unclear answer is refused, because it must never count as an approval. */
export function answerIn(message: Message, { input }: RunStep): unknown {
  const answer = inputOf(message);
  if (typeof answer !== "string" && message.parts.length > 1)
    throw new RequestMalformedError("answer with either text or a data part");
  if (isObject(input) && isObject(input["schema"])) return valueFor(input["schema"], answer);
  if (isObject(answer) && (typeof answer["approved"] === "boolean" || (choicesIn(input) && "choice" in answer)))
    return answer;
  return verdictIn(typeof answer === "boolean" ? (answer ? "yes" : "no") : answer, choicesIn(input));
}

function valueFor(schema: Readonly<Record<string, unknown>>, answer: unknown): unknown {
  const [field, ...others] = Object.entries(schema);
  const isOneText = field?.[1] === "string" && others.length === 0;
  if (typeof answer === "string" && answer.trim() !== "" && isOneText) return { [field[0]]: answer };
  const isEmptyObject = isObject(answer) && Object.keys(answer).length === 0;
  if (typeof answer !== "string" && !isEmptyObject) return answer;
  throw new RequestMalformedError(`answer with a data part of the form ${JSON.stringify(schema)}`);
}

function verdictIn(answer: unknown, choices: readonly string[] | undefined): object {
  const word = typeof answer === "string" ? answer.trim().toLowerCase() : undefined;
  const choice = choices?.find((each) => each.toLowerCase() === word);
  if (choice !== undefined) return { choice };
  if (word === "no") return { approved: false };
  if (word === "yes" && choices === undefined) return { approved: true };
  throw new RequestMalformedError(`answer with one of: ${[...(choices ?? ["yes"]), "no"].join(", ")}`);
}

export async function latestRun({ session }: CallContext, runId: string): Promise<Run> {
  const runs = runsOf(session);
  let run = await runs.get(runId);
  while (run.continuedAs !== undefined && (isActive(run.state) || run.state === "paused"))
    run = await runs.get(run.continuedAs);
  return run;
}

export async function progressOfRun(context: CallContext, task: A2aTask, work: RunWork): Promise<Progress> {
  const run = await latestRun(context, work.runId);
  return { ...(await progressOfLatest(context, task, work, run)), isRunAtRest: run.state !== "running" };
}

async function progressOfLatest(context: CallContext, task: A2aTask, work: RunWork, run: Run): Promise<Progress> {
  const { runId, state, output, error, forkedAs, endedAt: at = task.lastMessageAt } = run;
  if (state === "completed")
    return typeof output === "string" ? { state, at, text: output } : { state, at, value: output };
  if (state === "failed" || state === "cancelled") return { state, at, text: error?.message, successor: forkedAs };
  if (state === "paused") return { state: "working", at, text: "The run is paused until its owner resumes it." };

  const questions = await openQuestions(context, task, runId);
  const step = questions.find(({ kind, name = "" }) => kind === "checkpoint" && work.checkpoints.includes(name));
  if (step === undefined)
    return { state: "working", at, text: questions.length > 0 ? "Waiting for a person." : undefined };
  const { prompt, schema, choices } = isObject(step.input) ? step.input : {};
  return {
    state: "needs-input",
    at: Math.max(at, step.startedAt),
    text: typeof prompt === "string" ? prompt : step.name,
    value: { checkpoint: step.name, schema, choices },
    checkpoint: { runId, step },
  };
}

async function openQuestions({ session }: CallContext, { messages }: A2aTask, runId: string): Promise<RunStep[]> {
  // A step is still pending for a moment after its answer.
  const isAnswered = ({ key }: RunStep): boolean =>
    messages.some(
      ({ isDelivered, checkpoint }) => isDelivered && checkpoint?.runId === runId && checkpoint.step === key,
    );
  const questions: RunStep[] = [];
  for await (const { steps } of eachPage((at) => runsOf(session).steps(runId, { state: "pending", ...at })))
    questions.push(...steps.filter((step) => takesAnswer(step) && !isAnswered(step)));
  return questions;
}
