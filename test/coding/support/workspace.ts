/** A manager's workspace operations on a real repository, without a broker. */
import { randomBytes } from "node:crypto";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createCatalog } from "../../../services/manager/personas/catalog.ts";
import { worktreeFolder } from "../../../shared/agents/programs/worktree-folder.ts";
import { NO_TELEMETRY } from "../../../coding/manager/telemetry.ts";
import { type WorkspaceSettings, openWorkspace } from "../../../coding/manager/open.ts";
import { workspaceOperations } from "../../../coding/manager/operations.ts";
import { createLog } from "../../../shared/daemon/process/log.ts";
import {
  Change,
  type ChangeRef,
  type DiffArgs,
  type ExecArgs,
  ExecResult,
  type LandArgs,
  LandResult,
} from "../../../coding/contract/workspace.ts";
import { managersVariables } from "../../../services/manager/variables.ts";
import type { JobOutcome, Step } from "../../../coding/manager/host-api.ts";

export type TestWorkspace = ReturnType<typeof openTestWorkspace>;

export const newJobId = (): string => randomBytes(32).toString("hex");

/** The repository is `ROOT/repository`. Opening the same root again is like restarting the manager. */
export function openTestWorkspace(root: string, subdirectory = "", more: Partial<WorkspaceSettings> = {}) {
  const closing = new AbortController();
  const repository = join(root, "repository");
  const settings = {
    data: join(root, "data"),
    workspace: join(repository, subdirectory),
    personas: join(root, "personas"),
    worktreeRoot: join(root, "worktrees"),
    users: undefined,
    variables: managersVariables,
    closing: closing.signal,
    log: createLog({ service: "manager", level: "silent" }),
    ...more,
  };
  const executor = { instanceId: "0".repeat(26), processEpoch: 0 };
  const opened = openWorkspace(settings);
  const catalog = createCatalog([settings.personas], { personas: () => ({ read: async () => undefined }) }, settings);
  const state = { hasRunEnded: async (run: string) => existsSync(join(root, `${run}.ended`)) };
  const context = { ...settings, ...opened, catalog, state, executor, telemetry: NO_TELEMETRY };
  const operations = workspaceOperations(context, () => false);
  const folder = worktreeFolder(settings.worktreeRoot, repository);
  const outcomeOf = async (step: Step, jobId = newJobId()): Promise<JobOutcome> =>
    (await operations.job({ jobId, owner: "owner", step, mayCreate: true })) ?? outcomeOf(step, jobId);
  const perform = async (step: Step): Promise<unknown> => {
    const outcome = await outcomeOf(step);
    if (outcome.state === "succeeded") return outcome.data;
    throw Object.assign(new Error(), outcome.error);
  };
  const diff = async (worktree: string, message?: string, args: Omit<DiffArgs, "worktree"> = {}): Promise<Change> =>
    Change.parse(await perform({ kind: "diff", args: { worktree, message, ...args } }));
  return {
    root,
    repository,
    /** The directory that has the worktrees. */
    folder,
    context,
    operations,
    worktrees: opened.worktrees,
    outcomeOf,
    perform,
    diff,
    exec: async (command: string, args: Omit<ExecArgs, "command"> = {}) =>
      ExecResult.parse(await perform({ kind: "exec", args: { command, ...args } })),
    land: async (change: ChangeRef, args: Omit<LandArgs, "change"> = {}) =>
      LandResult.parse(await perform({ kind: "land", args: { change, ...args } })),
    /** Creates a worktree, and returns its directory. */
    create: async (worktree: string): Promise<string> => {
      await diff(worktree);
      return join(folder, worktree);
    },
    /** Ends a workflow run, also for a manager that opens this root later. */
    endRun: (run: string): void => writeFileSync(join(root, `${run}.ended`), ""),
    close: () => closing.abort(new Error("the workspace was closed")),
  };
}
