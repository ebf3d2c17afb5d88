/** Finds the repository and the issue of a task, a plan or a trigger's run in the run's input. */
import { z } from "zod";
import { IssueNumber, Repository, Subject } from "../../shared/workflows/contract/subject.ts";

/** The end of an address such as `https://git.example.com/acme/shop/issues/12`. */
const ISSUE_URL = /([^/]+\/[^/]+)\/(?:issues|pulls?)\/(\d+)$/;

const ifValid = <T extends z.ZodType>(schema: T) => schema.optional().catch(undefined);

/** The fields that triggers, `cotal do` and plans write. Any other program's input may have anything in them. */
const Input = z.object({
  event: ifValid(z.object({ repository: ifValid(Repository), number: ifValid(IssueNumber) })),
  repository: ifValid(Repository),
  issue: ifValid(z.object({ number: IssueNumber, url: ifValid(z.string().max(2000)) })),
  taskInput: ifValid(z.object({ repository: Repository })),
  partOfPlan: ifValid(z.object({ issue: IssueNumber })),
});

export function parseIssueUrl(url: string): { repository: string; number: number } | undefined {
  const [, repository, number] = ISSUE_URL.exec(url) ?? [];
  return repository === undefined ? undefined : { repository, number: Number(number) };
}

/** Returns `undefined` if a run's input names no repository. The forge's name for it comes first, because it is newer. */
export function subjectOf(input: unknown): Subject | undefined {
  const { event, repository, issue, taskInput, partOfPlan } = Input.safeParse(input).data ?? {};
  const number = event?.number ?? issue?.number ?? partOfPlan?.issue;
  const name = event?.repository ?? parseIssueUrl(issue?.url ?? "")?.repository ?? repository ?? taskInput?.repository;
  return Subject.safeParse({ repository: name, ...(number !== undefined && { number }) }).data;
}
