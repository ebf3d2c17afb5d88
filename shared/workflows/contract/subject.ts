/** The repository and the issue that a run is about. Its questions and notifications name them. */
import { z } from "zod";

/** Such as `acme/shop`. It has no character that a chat service takes for a mention or a link. */
const REPOSITORY = /^[\w.-]{1,100}\/[\w.-]{1,100}$/;
/** The end of an address such as `https://git.example.com/acme/shop/issues/12`. */
const ISSUE_URL = /([^/]+\/[^/]+)\/(?:issues|pulls?)\/(\d+)$/;

const Repository = z.string().regex(REPOSITORY);
const IssueNumber = z.int().min(1);

/** `number` is that of an issue or a pull request. */
export const Subject = z.object({ repository: Repository, number: IssueNumber.optional() });
export type Subject = z.infer<typeof Subject>;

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

/** Such as `acme/shop#12`. */
export const describeSubject = ({ repository, number }: Subject): string =>
  number === undefined ? repository : `${repository}#${number}`;

export const withSubject = (subject: Subject | undefined, question: string): string =>
  subject === undefined ? question : `${describeSubject(subject)}: ${question}`;
