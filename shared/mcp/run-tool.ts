/** The MCP tool that starts and manages workflow runs. It cannot answer checkpoints, which are for people. */
import { z } from "zod";
import { readAllSteps, runsOf } from "../workflows/client/runs.ts";
import type { Runs } from "../workflows/client/types.ts";
import { badRequest } from "../core/contract/errors.ts";
import { dotForm } from "../core/contract/principals.ts";
import { CapabilityName } from "../endpoints/contract/wire/capabilities.ts";
import { MAX_WAIT_MS, type RunSummary } from "../workflows/contract/shapes.ts";
import { formatList, formatObject } from "./format.ts";
import { JsonText, parseJsonText } from "./json-argument.ts";
import { type Tool, defineTool } from "./tool.ts";

const PAGE = 20;
const text = z.string().optional();

const Input = z.object({
  action: z.enum([
    "check",
    "simulate",
    "start",
    "list",
    "show",
    "steps",
    "reply",
    "cancel",
    "resume",
    "migrate",
    "fork",
    "schedule",
    "schedules",
    "unschedule",
  ]),
  source: text.describe(
    'JavaScript, e.g. const a = await spawn("coder"); cotal.output(await turn(a, {name: "fix", prompt: cotal.input}));',
  ),
  input: JsonText.optional().describe("JSON text"),
  language: text.describe("2 for the standard"),
  id: text.describe("Run id or schedule name"),
  key: text.describe("Makes start safe to repeat"),
  step: text.describe("Where to fork, or the turn to reply to"),
  cron: text,
  timeZone: text,
  cursor: text,
});
type Input = z.infer<typeof Input>;

export const RUN_TOOL: Tool = defineTool({
  name: "cotal_run",
  description: "Start and manage durable workflows. show waits up to 10 s for the result.",
  input: Input,
  allowed: ({ capabilities }) => capabilities.includes(CapabilityName.Run),
  run: async (args, { session }) => {
    const result = await ACTIONS[args.action](args, runsOf(session), dotForm(session.me.principal));
    return Array.isArray(result) ? formatList(result, "None.") : formatObject(result);
  },
});

/** Models often send an empty string for an argument that they mean to omit. */
const optional = (value: string | undefined): string | undefined => (value === "" ? undefined : value);

function required(args: Input, field: "source" | "id" | "step" | "cron"): string {
  const value = optional(args[field]);
  if (value === undefined) throw badRequest(`${args.action} needs ${field}`, `call again with ${field}`);
  return value;
}

function languageOf(args: Input): "1" | "2" {
  const version = optional(args.language) ?? "1";
  if (version === "1" || version === "2") return version;
  throw badRequest("language must be 1 or 2", "omit it for the default");
}

function inputOf(args: Input): z.core.util.JSONType {
  return parseJsonText(
    optional(args.input) ?? "null",
    "input",
    "put a string in double quotes",
  ) as z.core.util.JSONType;
}

function programOf(args: Input): { source: string; input: z.core.util.JSONType; language: "1" | "2" } {
  return { input: inputOf(args), source: required(args, "source"), language: languageOf(args) };
}

/** The run's open turns for the actor `me`, as its participant. */
async function turnsOf(runs: Runs, runId: string, me: string) {
  const { steps } = await readAllSteps(runs, runId, { state: "pending" });
  return steps.flatMap(({ key, kind, input, participant }) => {
    if (participant?.id !== me) return [];
    const value = kind === "ask" ? "an object with the schema's fields" : '{"status":"done" or "blocked","note":TEXT}';
    return {
      step: key,
      task: input,
      notices: participant.notices,
      next: `reply with this step, and as input ${value}`,
    };
  });
}

const brief = ({ runId, name, state, error }: RunSummary) => ({ runId, name, state, error });
const withCursor = (rows: object[], cursor?: string | number) =>
  cursor === undefined ? rows : [{ cursor: String(cursor) }, ...rows];
const language = () => import("../application/language.ts");

const ACTIONS: Readonly<Record<Input["action"], (args: Input, runs: Runs, me: string) => Promise<object | object[]>>> =
  {
    check: async (args) => ({
      problems: (await language()).check(required(args, "source"), "workflow", languageOf(args)),
    }),
    simulate: async (args) => {
      const { compile } = await language();
      const { dryRun } = await import("../workflows/language/simulation/dry-run.ts");
      const { source, input, language: languageVersion } = programOf(args);
      return (await dryRun(compile(source, "workflow", languageVersion), { input, defaults: true, languageVersion }))
        .result;
    },
    start: async (args, runs) => brief(await runs.start({ ...programOf(args), key: optional(args.key) })),
    list: async ({ cursor }, runs) => {
      const page = await runs.list({ limit: PAGE, cursor: optional(cursor) });
      return withCursor(page.runs.map(brief), page.cursor);
    },
    show: async (args, runs, me) => {
      const id = required(args, "id");
      const hasTurn = (await turnsOf(runs, id, me)).length > 0;
      const run = await runs.get(id, hasTurn ? {} : { waitMs: MAX_WAIT_MS });
      const { steps } = await runs.steps(run.runId, { state: "pending", limit: PAGE });
      const isAsked = hasTurn || steps.some(({ participant }) => participant?.id === me);
      const yourTurns = isAsked ? await turnsOf(runs, id, me) : undefined;
      return { ...brief(run), yourTurns, waitingFor: steps.map(({ key }) => key), output: run.output };
    },
    reply: async (args, runs, me) => {
      const [runId, step] = [required(args, "id"), required(args, "step")];
      if (!(await turnsOf(runs, runId, me)).some((turn) => turn.step === step))
        throw badRequest("this step is not an open turn of yours", "use a step that show lists in yourTurns");
      return runs.answer(runId, { step, value: inputOf(args) ?? {} });
    },
    steps: async (args, runs) => {
      const page = await runs.steps(required(args, "id"), { limit: PAGE, cursor: Number(args.cursor ?? 0) });
      return withCursor(
        page.steps.map(({ key, state, result, error }) => ({ key, state, error, result })),
        page.cursor,
      );
    },
    cancel: async (args, runs) => brief(await runs.cancel(required(args, "id"))),
    resume: async (args, runs) => brief(await runs.resume(required(args, "id"))),
    migrate: (args, runs) => runs.migrate(required(args, "id"), { source: required(args, "source") }),
    fork: async (args, runs) => {
      const fork = { step: required(args, "step"), source: optional(args.source), key: optional(args.key) };
      return brief(await runs.fork(required(args, "id"), fork));
    },
    schedule: (args, runs) =>
      runs.setSchedule({
        ...programOf(args),
        schedule: required(args, "id"),
        cron: required(args, "cron"),
        timeZone: optional(args.timeZone),
      }),
    schedules: (_, runs) => runs.schedules(),
    unschedule: (args, runs) => runs.deleteSchedule(required(args, "id")),
  };
