/** What the manager knows about each worktree. It is stored in the data directory, where agents cannot change it. */
import { readFileSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { makeFolderDurably } from "../../../shared/core/durable-files.ts";
import { z } from "zod";
import type { Log } from "../../../shared/daemon/process/log.ts";
import { CheckRun, CheckStatus, HookRefusal, TestComparison } from "../../contract/evidence.ts";
import type { WorktreeRef } from "../../contract/workspace.ts";
import { digestHex, digestOf } from "../../../shared/core/contract/canonical.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { writePrivateInSharedFolder } from "../../../shared/identity/keys/folder.ts";
import { Shell } from "../../setup/shell.ts";
import { Worktree } from "../../../services/manager/host/worktrees.ts";
import { Resources } from "./resources/variables.ts";

/** `commit` is a change's last commit, and `as` the commit that stands for it on the target branch. */
const Landing = z.object({
  commit: z.string(),
  as: z.string(),
  isRebased: z.boolean().optional(),
  tests: CheckStatus.optional(),
});
export type Landing = z.infer<typeof Landing>;

/** The worktree's branch on the remote. See `forge/pull-request.ts`. */
const Published = z
  .object({
    /** Stored before and after a push. */
    pushing: Landing,
    pushed: Landing,
    /** The branch's last commit whose work the worktree has. */
    head: z.string(),
    /** The last such commit that someone else pushed. */
    theirs: z.string(),
    /** The pull request. */
    number: z.int(),
    /** The title that Cotal last gave it. Any other is a person's. */
    title: z.string(),
    /** Set from when it gets another base until the work is on that base. */
    isRetargeted: z.literal(true),
    /** Its branch and its address, if another worktree opened it. */
    branch: z.string(),
    url: z.string(),
  })
  .partial();

const Preparation = z
  .object({
    /** What the setup did, for people. */
    setup: z.array(z.string()),
    /** What the setup adds to the environment. See `coding/setup/site.ts`. */
    variables: z.record(z.string(), z.string()),
    /** Whether the command `setup` creates more than dependencies, so that any tracked file may be its input. */
    builds: z.boolean(),
    /** A digest of the inputs for which the setup last succeeded. */
    dependencies: z.string(),
    /** The untracked files and directories that the preparation created. They are never committed. */
    copied: z.array(z.string()),
    /** A digest of each of them, as the setup or the tests last left it. See `installed.ts`. */
    installed: z.record(z.string(), z.string()),
    /** The entries of `copied` and `outputs` that an agent edited, or that would otherwise have been committed. */
    leftOut: z.array(z.string()),
  })
  .partial();
export type Preparation = z.infer<typeof Preparation>;

export const SandboxRecord = z.object({ hosts: z.array(z.string()).readonly().optional() });
/** `hidden` are the files of the user's checkout that the sandbox hides. `isAccepted` stands for `--trust`. */
export const UntrustedRecord = z.object({ hidden: z.array(z.string()), isAccepted: z.literal(true).optional() });

/** A field that must survive a move to another manager also belongs in `PortableRecord` of `../assignments/rows.ts`. */
export const WorktreeRecord = Worktree.extend({
  ...Preparation.shape,
  v: z.literal(1),
  owner: z.string(),
  run: z.string().optional(),
  /** The forks of `run` that continue in this worktree. */
  forks: z.array(z.string()),
  /** The branch that the worktree started from, and on which its changes land. Absent if `HEAD` was detached. */
  target: z.string().optional(),
  /** Whether the work belongs on the remote's `target`, whatever the local branch has. */
  tracksRemote: z.boolean().optional(),
  published: Published.optional(),
  /** The evidence of the last change that `diff` described, for a pull request. */
  described: z.object({ base: z.string(), tree: z.string(), lines: z.array(z.string()) }).optional(),
  /** The commit at which the worktree's unlanded work begins. */
  start: z.string(),
  /**
   * - `disposable`: the directory is being created or removed, and holds no work.
   * - `checked-out`: it has its tracked files, but its preparation has not succeeded yet.
   * - `removed`: only the branch is left.
   * - `deleted`: the branch is gone too. The record remains for a while, so that a change does not land twice.
   */
  state: z.enum(["disposable", "checked-out", "ready", "removed", "deleted"]),
  /** The ignored files and directories that its preparation or its tests created. */
  prepared: z.array(z.string()).optional(),
  /** The untracked files and directories that its tests created on the base commit. They are never committed. */
  outputs: z.array(z.string()).optional(),
  /** The nested repositories whose files were committed as plain files. */
  nested: z.array(z.string()).optional(),
  /** The last commit that a hook refused, and that was therefore made without hooks. */
  refused: z.object({ commit: z.string(), refusal: HookRefusal }).optional(),
  /** How the command `check` ended on the last change that `diff` tested. `counts` are its base's if it has none. */
  tested: CheckRun.pick({ status: true, counts: true })
    .extend({
      tree: z.string(),
      check: z.string(),
      byName: TestComparison.pick({ result: true, noLongerRun: true }).optional(),
    })
    .optional(),
  /** The names of the commands that have run as checks on the last tree that `diff` tested. */
  checks: z.object({ tree: z.string(), names: z.array(z.string()) }).optional(),
  /** Set while the directory holds something other than this commit, such as test output. It has no other work then. */
  restoreTo: z.string().optional(),
  /** The ignored files that were moved to its scratch directory meanwhile. */
  aside: z.array(z.string()).optional(),
  /** The commits of `saved-edits.ts` that no result of `diff` has reported yet. */
  saved: z.array(z.string()).optional(),
  shell: Shell.optional(),
  /** Set once a sandboxed agent has had the worktree. Git and commands there are then confined too. */
  sandbox: SandboxRecord.optional(),
  /** Set if someone else wrote its code. See `untrusted.ts`. */
  untrusted: UntrustedRecord.optional(),
  /** Set if it only shows existing commits to tests and a reviewer. Nothing is committed or saved there. */
  isForReview: z.literal(true).optional(),
  /** The last of those commits. Its tests can move its branch. */
  reviewed: z.string().optional(),
  /** The commit that its reviewer's own checkout shows, once that is complete. See `../isolation/reviewer-copy.ts`. */
  reviewerCopy: z.string().optional(),
  /** Set if it is a clone: the commit that its branch last had both there and in the repository. */
  synced: z.string().optional(),
  /** Set once an agent has started in its clone. Other worktrees then reuse none of its test results. */
  hasHadAgent: z.literal(true).optional(),
  /** Its id and its latest ports. It holds them only while it has a reservation. See `resources/reservations.ts`. */
  resources: Resources.optional(),
  /** Set from the start of a teardown, or a change of its ports, until the command `setup` has succeeded again. */
  needsSetup: z.literal(true).optional(),
  /** Whether `run` and its forks had ended at the last check. See `expiry.ts`. */
  hasEnded: z.boolean().optional(),
  /** Stored before the target branch moves. */
  landing: Landing.optional(),
  /** Stored after it has moved. */
  landed: Landing.optional(),
  createdAt: z.number(),
  changedAt: z.number(),
});
export type WorktreeRecord = z.infer<typeof WorktreeRecord>;

/** The run for which a checkout exists, if any, and that run's owner. */
export type CheckoutOwner = { readonly owner?: string | undefined; readonly run?: string | undefined };

export type WorktreeRecords = {
  readonly all: () => WorktreeRecord[];
  readonly get: (path: string) => WorktreeRecord | undefined;
  /** Lists the worktrees of a run or a fork, or those that belong to no run. */
  readonly ofRun: (run: string | undefined) => WorktreeRecord[];
  /** There is more than one only if personas work in different repositories. */
  readonly find: (ref: WorktreeRef) => WorktreeRecord[];
  /** Applies a change to the latest version of a record, or stores a new record. Throws once the space has closed. */
  readonly save: (record: WorktreeRecord, change: Partial<WorktreeRecord>) => WorktreeRecord;
  readonly forget: (path: string) => void;
};

export function worktreeRecords(directory: string, closing: AbortSignal, log: Log): WorktreeRecords {
  makeFolderDurably(directory);
  const fileOf = (path: string): string => join(directory, `${digestHex(digestOf(path))}.json`);
  const records = new Map<string, WorktreeRecord>();
  /** Most records are those of deleted worktrees, and a step must not have to visit them. */
  const pathsByRun = new Map<string | undefined, Set<string>>();
  const runsOf = ({ run, forks }: WorktreeRecord): (string | undefined)[] => [run, ...forks];
  const add = (record: WorktreeRecord): void => {
    records.set(record.path, record);
    for (const run of runsOf(record)) pathsByRun.set(run, (pathsByRun.get(run) ?? new Set<string>()).add(record.path));
  };
  const ofRun: WorktreeRecords["ofRun"] = (run) =>
    [...(pathsByRun.get(run) ?? [])]
      .flatMap((path) => records.get(path) ?? [])
      .filter((record) => runsOf(record).includes(run));
  for (const name of readdirSync(directory).filter((each) => each.endsWith(".json"))) {
    const record = WorktreeRecord.safeParse(parseJson(readFileSync(join(directory, name)))).data;
    if (record === undefined) log.error("Ignoring a file that cannot be parsed", { file: join(directory, name) });
    else add(record);
  }
  return {
    all: () => [...records.values()],
    get: (path) => records.get(path),
    ofRun,
    find: ({ worktree, run }) => ofRun(run).filter(({ name }) => name === worktree),
    save: (record, change) => {
      closing.throwIfAborted();
      const changed = { ...(records.get(record.path) ?? record), ...change, changedAt: Date.now() };
      writePrivateInSharedFolder(fileOf(changed.path), JSON.stringify(changed));
      add(changed);
      return changed;
    },
    forget: (path) => {
      rmSync(fileOf(path), { force: true });
      const record = records.get(path);
      records.delete(path);
      for (const run of record === undefined ? [] : runsOf(record)) {
        pathsByRun.get(run)?.delete(path);
        if (pathsByRun.get(run)?.size === 0) pathsByRun.delete(run);
      }
    },
  };
}
