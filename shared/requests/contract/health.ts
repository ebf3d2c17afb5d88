/** How the requests to each role, agent and publication fare. See docs/operate/monitoring.md. */
import { z } from "zod";

export const HEALTH_LIMITS = {
  /** A result counts for this long. */
  windowMs: 3_600_000,
  /** The figures cover this many of the latest results. */
  results: 100,
  /** Whether requests are failing is decided from this many, so that earlier successes do not hide it. */
  decidingResults: 20,
  minFailures: 5,
  minLate: 5,
  /** This many requests are a backlog once each has waited for `backlogFraction` of the time after which one is stuck. */
  backlog: 10,
  backlogFraction: 0.2,
  /** Work is stalled once it has shown no progress for this many times the time after which a request is stuck. */
  stalledFactor: 6,
} as const;

/** `other` stands for the recipients that are too many to be counted one by one. */
export const HealthSubject = z.object({ kind: z.enum(["role", "agent", "publication", "other"]), name: z.string() });
export type HealthSubject = z.infer<typeof HealthSubject>;

export const HEALTH_PROBLEMS = ["failing", "stuck", "backlog", "stalled", "slow"] as const;
export type HealthProblem = (typeof HEALTH_PROBLEMS)[number];

/**
 * An expired request counts as failed. A cancelled one does not count, unless no agent of its role could take it. `unserved` says
 * how many of the failed ones are of that kind.
 */
const Results = z.object({ count: z.int(), failed: z.int(), unserved: z.int().optional() });

export const SubjectHealth = HealthSubject.extend({
  /** Of `HEALTH_PROBLEMS`. A later release may add others. */
  problems: z.array(z.string()),
  waiting: z.int(),
  working: z.int(),
  oldestWaitingMs: z.number(),
  /** How many of the waiting requests are held back by the role's limits for each caller. */
  held: z.int().optional(),
  /** The working requests that have shown no progress for `afterMs`. */
  stalled: z.object({ count: z.int(), afterMs: z.number() }).optional(),
  deciding: Results,
  /** Present if the operator has set a threshold: how many of the latest requests have taken longer to answer. */
  answerTimes: z.object({ thresholdMs: z.number(), count: z.int(), late: z.int() }).optional(),
  /** Present for an agent that no longer exists. */
  isRetired: z.literal(true).optional(),
  /** Present for a role that no actor has. */
  hasNoHolder: z.literal(true).optional(),
  /** The remaining figures cover these results. */
  latest: Results,
  perMinute: z.number(),
  medianQueueMs: z.number().optional(),
  medianAnswerMs: z.number().optional(),
  costs: z.array(z.object({ amount: z.number(), currency: z.string() })),
});
export type SubjectHealth = z.infer<typeof SubjectHealth>;

export const RequestHealth = z.object({
  /** Those with a problem come first, and then the busiest. */
  subjects: z.array(SubjectHealth),
  omitted: z.object({ subjects: z.int(), withProblems: z.int() }),
});
export type RequestHealth = z.infer<typeof RequestHealth>;
