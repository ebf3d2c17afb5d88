/** The row of the workflow bucket that holds what a run, its children and its continuations have spent of a budget. */
import { z } from "zod";
import { ApprovalRequest } from "../../checkpoints/contract/shapes.ts";
import { Budget, Measure, Uncounted } from "../contract/budget.ts";
import { idToken } from "./records.ts";

/** Names a run's budget. `id` is the run that was started with it, and `amounts` is what that start asked for. */
export const BudgetRef = z.object({ id: z.string(), amounts: Budget });
export type BudgetRef = z.infer<typeof BudgetRef>;

export const budgetKey = ({ id }: BudgetRef): string => `data.${idToken(id)}.budget`;

const Reported = z.object({
  /** The agent's total when it was last read. */
  total: z.number(),
  /** Whether the total has grown since the agent's last prompt ended. */
  hasGrown: z.boolean(),
  /** How many prompts in a row have ended without adding to the total. */
  silentPrompts: z.int(),
});

/** What has been counted of the requests that an agent has sent. */
const PeerRequests = z.object({
  /** The rows of its requests have been read up to this revision. */
  revision: z.int(),
  /** The open requests and those that have just ended, by message id, with what has been added for them. */
  recent: z.record(
    z.string(),
    z.object({ createdAt: z.number(), endedAt: z.number().optional(), tokens: z.number(), cost: z.number() }),
  ),
  /** Every other request that was created until then has been counted. */
  countedThrough: z.number(),
});

const TrackedAgent = z.object({
  run: z.string(),
  /** Absent until the agent has been read. */
  uid: z.string().optional(),
  spawnedAt: z.number().optional(),
  prompts: z.int(),
  tokens: Reported,
  cost: Reported,
  awaitsApproval: z.boolean(),
  /** Set if only what it has used since then counts. */
  adoptedAt: z.number().optional(),
  peers: PeerRequests.optional(),
});
export type TrackedAgent = z.infer<typeof TrackedAgent>;

export const BudgetRow = z.object({
  spent: z.record(Measure, z.number()),
  /** The limits that approvals have raised. */
  raised: z.partialRecord(Measure, z.number()),
  /** While time counts: the time up to which `spent.timeMs` has been added up. */
  countedTo: z.number().optional(),
  /** By run, what its open steps wait for, other than people: the name of an agent, or "" for anything else. */
  work: z.record(z.string(), z.array(z.string())),
  /** The agents that have not ended, by name. */
  agents: z.record(z.string(), TrackedAgent),
  /** The `request` steps whose usage is still to be added, by the step's request id. `recipient` is for people. */
  requests: z.record(z.string(), z.object({ run: z.string(), recipient: z.string() })).optional(),
  /** `isAccepted` means that a person has let the run go on regardless. */
  uncounted: z.array(Uncounted.extend({ isAccepted: z.boolean() })),
  /** How many questions have been asked. */
  asked: z.int(),
  /** The last question, until it is approved. It is stored before its checkpoint is created. */
  question: z
    .object({ approval: ApprovalRequest, reached: z.array(Measure), uncounted: z.array(Uncounted) })
    .optional(),
  /** Set when the run at the top has ended. */
  isClosed: z.boolean().optional(),
});
export type BudgetRow = z.infer<typeof BudgetRow>;
