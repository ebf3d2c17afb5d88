/** What the managers store so that a task outlives one of them. See "A task outlives its manager" in `../../../services/manager/README.md`. */
import { z } from "zod";
import { SpawnGoal } from "../../../shared/agents/rows.ts";
import { WorktreeRecord } from "../worktrees/records.ts";

const text = z.string();

/** An agent that the run's next manager must create again. */
const LostAgent = z.object({ goal: SpawnGoal, secretDigest: text });
export type LostAgent = z.infer<typeof LostAgent>;

/** Where a group of runs works. */
const Location = z.object({
  manager: text,
  /** Changes with each move. Whatever a manager does for the group counts only while its token is the current one. */
  token: text,
  /** The repository and branch that a manager must have to take the group over. Absent if the group cannot move. */
  source: text.optional(),
  formerManagers: z.array(text),
  /** False from a move until `manager` has the worktrees. */
  isRestored: z.boolean(),
});
export type Location = z.infer<typeof Location>;

export const AssignmentRow = z.object({
  v: z.literal(1),
  run: text,
  owner: text,
  /** The first of the runs that use each other's worktrees, and so move together. Only its row has `location`. */
  group: text,
  location: Location.optional(),
  /** The arguments of `reserve`, and when it was first called. */
  agents: z.int(),
  personas: z.array(text),
  commands: z.array(text),
  since: z.number(),
  /** A pull request whose commits the run has fetched. */
  pull: z.object({ number: z.int(), target: text }).optional(),
  lostAgents: z.record(text, LostAgent).optional(),
  /** When a manager noticed that the run had ended. */
  endedAt: z.number().optional(),
  /** Whether it ended with stored work that has not landed, which a follow-up can continue. */
  hasLeftWork: z.boolean().optional(),
});
export type AssignmentRow = z.infer<typeof AssignmentRow>;

/** A run's row with the location of its group. */
export type Assignment = AssignmentRow & { readonly location: Location };
export type Group = {
  readonly id: string;
  readonly owner: string;
  readonly location: Location;
  readonly members: readonly AssignmentRow[];
};

export const unfinishedRuns = ({ members }: Group): AssignmentRow[] =>
  members.filter(({ endedAt }) => endedAt === undefined);

export const runsToMove = ({ members }: Group): AssignmentRow[] =>
  members.filter(({ endedAt, hasLeftWork }) => endedAt === undefined || hasLeftWork === true);

/** A Git pack, stored in `chunks` rows. It has what `heads` need, except for the history of the forge's `branch`. */
const Pack = z.object({ id: text, chunks: z.int(), heads: z.array(text), branch: text.optional() });
export type Pack = z.infer<typeof Pack>;

/** The fields of a worktree's record that mean the same on another machine. */
export const PortableRecord = WorktreeRecord.pick({
  name: true,
  branch: true,
  owner: true,
  run: true,
  forks: true,
  target: true,
  tracksRemote: true,
  published: true,
  described: true,
  start: true,
  outputs: true,
  nested: true,
  refused: true,
  tested: true,
  sandbox: true,
  untrusted: true,
  isForReview: true,
  reviewed: true,
  hasHadAgent: true,
  landing: true,
  landed: true,
  createdAt: true,
});

export const StoredWorktree = z.object({
  v: z.literal(1),
  savedBy: text,
  record: PortableRecord,
  /** The last commit of its work. Absent if its branch has been deleted. */
  tip: text.optional(),
  pack: Pack.optional(),
  /** Why it has no `pack`. Only the manager `savedBy` has its work then. */
  problem: text.optional(),
});
export type StoredWorktree = z.infer<typeof StoredWorktree>;

export const hasUnlandedWork = ({ tip, record: { start } }: StoredWorktree): boolean =>
  tip !== undefined && tip !== start;

export const isUsedBy = ({ record }: StoredWorktree, runs: readonly AssignmentRow[]): boolean =>
  runs.some(({ run }) => run === record.run || record.forks.includes(run));

export const ChunkRow = z.object({ base64: text });

/** The prompts of an agent's finished turns. `agentId` took the last one, `turnId`. */
export const PromptsRow = z.object({ v: z.literal(1), agentId: text, turnId: text, first: text, later: text });
export type PromptsRow = z.infer<typeof PromptsRow>;
