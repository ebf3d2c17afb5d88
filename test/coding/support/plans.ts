/** A project with a local space, in which coders that follow shell scripts work on plans. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { signedIn } from "../../../shared/local/signed-in.ts";
import { type Board, PlanClient } from "../../../coding/cli/plan/board.ts";
import { formatChecklist } from "../../../coding/cli/plan/checklist/format.ts";
import { timingsEnv } from "../../../shared/core/async/timings.ts";
import { approvalsOf } from "../../../shared/sdk/index.ts";
import type { PlanTask } from "../../../coding/contract/plan.ts";
import { cli } from "../../support/programs/cli.ts";
import { PLANNED_PERSONA } from "../../support/agents/coding-agent.ts";
import { localSpaceAt } from "../../support/spaces/local-space.ts";
import { freePort } from "../../support/broker/nats-server.ts";
import { type Files, createRepository, git } from "../../support/changes/repository.ts";
import { until } from "../../support/until.ts";

/** The coder runs the script in each of its turns. The commit's subject is the id. */
export function scriptedTask(id: string, after: string[] = [], script = `echo ${id} > ${id}.txt`): PlanTask {
  const plan = { turns: Array(6).fill(script), messages: Array(6).fill(id) };
  return { id, text: `Write ${id}\nPLAN ${JSON.stringify(plan)}`, check: "", after };
}

export async function startPlanProject(files: Files = {}, settingsFor = (_repository: string): object => ({})) {
  const home = mkdtempSync(join(tmpdir(), "cotal-plan-"));
  const [cwd, state] = [join(home, "project"), join(home, "state")];
  const space = localSpaceAt(state, await freePort());
  const env = {
    ...timingsEnv(process.env),
    PATH: String(process.env["PATH"]),
    HOME: home,
    COTAL_STATE: state,
    COTAL_WITHOUT: "serving",
  };
  const cotal = (...args: string[]) => cli(args, { cwd, env });
  createRepository(cwd, { ...PLANNED_PERSONA, "check.sh": "exit 0\n", ...files });
  Object.assign(env, settingsFor(cwd));
  const up = await cotal("up", "--detach", "--port", String(space.port));
  if (up.code !== 0) throw new Error(`up failed: ${up.err}`);
  const session = await space.sessions.own({ credentials: signedIn({ actor: "cli", state }) });
  /** `tasks` can be a label. */
  const argsFor = (tasks: PlanTask[] | string): string[] => {
    const file = join(home, "tasks.md");
    if (typeof tasks !== "string") writeFileSync(file, formatChecklist(tasks));
    return [
      "do",
      "--plan",
      ...(typeof tasks === "string" ? ["--label", tasks] : ["--file", file]),
      "--coder",
      "planned",
      "--reviewer",
      "planned",
      "--check",
      "sh check.sh",
    ];
  };
  const start = async (tasks: PlanTask[] | string, ...flags: string[]) => {
    const { code, out, err, items } = await cotal(...argsFor(tasks), "--detach", "--json", ...flags);
    if (code !== 0) throw new Error(`the plan did not start: ${out} ${err}`);
    const runId = String(items().at(-1)?.["runId"]);
    const plan = new PlanClient(session, runId);
    const when = async (what: string, holds: (board: Board) => boolean): Promise<Board> => {
      let board = await plan.read();
      const seen = (): string =>
        JSON.stringify([board.run.error, board.tasks.map((task) => [task.id, task.state, task.detail])]);
      await until(what, async () => holds((board = await plan.read())) || seen(), 100_000);
      return board;
    };
    const question = async (text: string) => {
      const find = (board: Board) => board.approvals.find(({ approval }) => approval.prompt.includes(text));
      return find(await when(`the plan asks ${text}`, (board) => find(board) !== undefined));
    };
    return { runId, plan, when, question };
  };
  return {
    home,
    cwd,
    env,
    space,
    session,
    cotal,
    argsFor,
    start,
    approvals: approvalsOf(session),
    subjects: (range: string): string[] =>
      git(cwd, "log", "--reverse", "--format=%s", range).split("\n").filter(Boolean),
    stop: async (): Promise<void> => {
      await space.stop();
      rmSync(home, { recursive: true, force: true, maxRetries: 3 });
    },
  };
}
