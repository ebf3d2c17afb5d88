/**
 * Reads the pull request of a review, and reports the result there.
 *
 * Invariants
 * 1. A pull request has one comment, which each review replaces. It names the commit that was reviewed.
 * 2. A status does not stay `pending` after the run has ended, unless the forge refuses the last one.
 */
import { describeEvidence } from "../../shared/changes/contract/evidence-text.ts";
import { quoteForForge, withoutClosing } from "../../shared/changes/contract/forge-text.ts";
import { describeReview } from "../../shared/changes/contract/review-text.ts";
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
/** A comment can have 32,768 characters. Quoting adds some, and the evidence needs room too. */
const MAX_FINDINGS_LENGTH = 20_000;
const DEADLINE = "45m";

export async function readPull({ pull }: Input): Promise<Pull | null> {
  if (pull === null) return null;
  return (await cotal.call("manager", "pull-request", { pull }, { name: "pull-request" })) as Pull;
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
      await setStatus(pull, passed ? "success" : "failure", summary, url);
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
  const args = { issue: { number: pull.number, url: pull.url }, key: COMMENT_KEY, body: commentText(result) };
  const written: unknown = await cotal.call("manager", "comment", args, { name: "comment", deadline: DEADLINE });
  return (written as { url: string }).url;
}

/** It has no output of the tests, because the pull request may be public. */
function commentText({ change, verdict, conclusion }: Result): string {
  // Each line starts with Cotal's own words, so none can end the code block.
  const evidence = describeEvidence({ ...change.evidence, message: undefined } as Evidence, undefined).join("\n");
  const [outcome = "", ...findings] = verdict === null ? [] : describeReview(verdict);
  const length = Math.floor(MAX_FINDINGS_LENGTH / Math.max(1, findings.length));
  return paragraphs(
    `**${conclusion.summary}**`,
    `Cotal tested and reviewed ${change.commit}.`,
    `\`\`\`text\n${withoutClosing(evidence)}\n\`\`\``,
    quoteForForge([outcome, "", ...findings.map((line) => `- ${startOf(line.trim(), length)}`)].join("\n")),
    `Details: \`cotal run show ${run().id}\``,
  );
}
