/**
 * Reads the pull request of a review, and reports the result there.
 *
 * Invariants
 * 1. A pull request has one comment, which each review replaces. It names the commit that was reviewed.
 * 2. A status does not stay `pending` after the run has ended, unless the forge refuses the last one.
 */
import { describeEvidence } from "../../contract/evidence-text.ts";
import { withoutClosing } from "../../contract/forge-text.ts";
import { findingTitle, reviewTitle } from "../../contract/review-text.ts";
import { type Quote, writeComment } from "../lib/comment.ts";
import { asStepError } from "../lib/errors.ts";
import { firstLineOf, paragraphs, startOf } from "../lib/text.ts";
import type { Change } from "../lib/worktrees.ts";
import type { Conclusion } from "./conclusion.ts";
import type { Input, Pull } from "./input.ts";

type Evidence = Parameters<typeof describeEvidence>[0];
type Report = { readonly input: Input; readonly pull: Pull | null; hasFinalStatus: boolean };
type Result = { readonly change: Change; readonly verdict: Cotal.Verdict | null; readonly conclusion: Conclusion };

const STATUS_NAME = "cotal/review";
const COMMENT_KEY = "review";
/** GitHub allows 140 characters. */
const MAX_DESCRIPTION_LENGTH = 139;
/** What the quotations of a comment share. */
const MAX_FINDINGS_LENGTH = 24_000;
const MAX_QUOTE_LENGTH = 8000;
const DEADLINE = "45m";

export async function readPull({ pull, mergeGroup }: Input): Promise<Pull | null> {
  if (pull === null) return null;
  const args = mergeGroup === null ? { pull } : { pull, mergeGroup };
  return (await cotal.call("manager", "pull-request", args, { name: "pull-request" })) as Pull;
}

export async function beginReport(input: Input, pull: Pull | null): Promise<Report> {
  const report: Report = { input, pull, hasFinalStatus: false };
  if (pull === null || !input.status) return report;
  cotal.defer(
    async () => {
      if (!report.hasFinalStatus) await setStatus(pull, "error", `The review did not finish. See run ${run().id}.`);
    },
    { name: "report", timeout: "1h" },
  );
  await setStatus(pull, "pending", "Cotal is testing and reviewing this commit.");
  return report;
}

/** Adds what could not be published to `problems`. */
export async function finishReport(report: Report, result: Result, problems: string[]): Promise<{ comment?: string }> {
  const { input, pull } = report;
  if (pull === null) return {};
  const orProblem = async <T>(what: string, step: () => Promise<T>): Promise<T | undefined> => {
    try {
      return await step();
    } catch (error) {
      problems.push(`${what}: ${firstLineOf(asStepError(error).message, 500)}`);
      return undefined;
    }
  };
  const url = input.comment ? await orProblem("No comment was written", () => comment(input, pull, result)) : undefined;
  if (input.status) {
    const { passed, summary } = result.conclusion;
    await orProblem("No status was set", async () => {
      // A status belongs to a commit, so it would also count for the new target.
      const isRetargeted = input.mergeGroup === null && (await readPull(input))?.target !== pull.target;
      if (isRetargeted) await setStatus(pull, "error", "The target branch changed during the review.");
      else await setStatus(pull, passed ? "success" : "failure", summary, url);
      report.hasFinalStatus = true;
    });
  }
  return url === undefined ? {} : { comment: url };
}

async function setStatus({ commit }: Pull, state: string, text: string, url?: string): Promise<void> {
  const description = startOf(text, MAX_DESCRIPTION_LENGTH);
  const status = { commit, name: STATUS_NAME, state, description, ...(url === undefined ? {} : { url }) };
  await cotal.call("manager", "commit-status", status, { name: "status", deadline: DEADLINE });
}

/** Returns the comment's address. */
async function comment(input: Input, pull: Pull, result: Result): Promise<string> {
  // The review of an older commit must not replace that of a newer one.
  const now = await readPull(input);
  assert(now?.commit === pull.commit, "the pull request has a newer commit than the one that was reviewed");
  assert(now.target === pull.target, "the pull request has another target than the one that was reviewed");
  const issue = { number: pull.number, url: pull.url };
  return writeComment({ issue, key: COMMENT_KEY, body: commentText(result) }, quotesOf(result.verdict));
}

/** It has no output of the tests, because the pull request may be public. */
function commentText({ change, conclusion }: Result): string {
  // Each line starts with Cotal's own words, so none can end the code block.
  const evidence = describeEvidence({ ...change.evidence, message: undefined } as Evidence, undefined).join("\n");
  return paragraphs(
    `**${conclusion.summary}**`,
    `Cotal tested and reviewed ${change.commit}. Details: \`cotal run show ${run().id}\``,
    `\`\`\`text\n${withoutClosing(evidence)}\n\`\`\``,
  );
}

function quotesOf(verdict: Cotal.Verdict | null): Quote[] {
  if (verdict === null) return [];
  const findings = (verdict.findings ?? []).map((finding) => ({ title: findingTitle(finding), text: finding.text }));
  const quotes = [{ title: reviewTitle(verdict), text: verdict.feedback }, ...findings];
  const length = Math.min(MAX_QUOTE_LENGTH, Math.floor(MAX_FINDINGS_LENGTH / quotes.length));
  return quotes.map(({ title, text }) => ({ title: startOf(title, 1500), text: startOf(text, length) }));
}
