/** Reads the input of a review's run, which `cotal review` or a trigger writes. */
import type { Check } from "../lib/worktrees.ts";

export type Input = {
  /** A persona. */
  readonly reviewer: string;
  /** Whether that is the scripted agent, which approves without reading. */
  readonly isScripted: boolean;
  /** Whether the review may pass despite a blocking opinion, or with the scripted agent as the reviewer. */
  readonly isLenient: boolean;
  readonly check: Check;
  /** Describes the check to the reviewer, such as "npm test". */
  readonly checkLabel: string | null;
  /** What the change is meant to do, or empty. */
  readonly purpose: string;
  /** Either this or `pull` is set. */
  readonly commits: { base: string; commit: string } | null;
  readonly pull: { number: number; url?: string } | null;
  /** The commits that a merge queue has made of `pull`. They are reviewed instead, and get only a status. */
  readonly mergeGroup: { branch: string; base: string; commit: string } | null;
  /** The reviewer's program, if that also wrote the change. */
  readonly sameProgram: string | null;
  /** The repository, if the space has several. */
  readonly repository: string | null;
  /** Whether the user accepts that someone else's pull request may run without a sandbox. */
  readonly isTrusted: boolean;
  /** Whether the pull request gets a comment, and its commit a status. */
  readonly comment: boolean;
  readonly status: boolean;
};

/** The reply of the manager's `pull-request`. */
export type Pull = {
  readonly number: number;
  readonly url: string;
  readonly title: string;
  readonly body: string;
  readonly isOwn: boolean;
  readonly target: string;
  readonly base: string;
  readonly commit: string;
  readonly branch?: string;
};

export function readInput(): Input {
  const input = (cotal.input ?? {}) as Partial<Input> & { event?: { number?: number } };
  const { check = "test", mergeGroup = null } = input;
  const number = input.event?.number;
  return {
    reviewer: input.reviewer ?? "reviewer",
    isScripted: input.isScripted === true,
    isLenient: input.isLenient === true,
    check,
    checkLabel: input.checkLabel ?? check,
    purpose: input.purpose ?? "",
    commits: input.commits ?? null,
    pull: input.pull ?? (number === undefined ? null : { number }),
    mergeGroup,
    sameProgram: input.sameProgram ?? null,
    repository: input.repository ?? null,
    isTrusted: input.isTrusted === true,
    comment: input.comment === true && mergeGroup === null,
    status: input.status === true,
  };
}
