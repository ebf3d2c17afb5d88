/** The repository and the issue that a run is about. Its questions and notifications name them. */
import { z } from "zod";

/** Such as `acme/shop`. It has no character that a chat service takes for a mention or a link. */
const REPOSITORY = /^[\w.-]{1,100}\/[\w.-]{1,100}$/;

export const Repository = z.string().regex(REPOSITORY);
export const IssueNumber = z.int().min(1);

/** `number` is that of an issue or a pull request. */
export const Subject = z.object({ repository: Repository, number: IssueNumber.optional() });
export type Subject = z.infer<typeof Subject>;

/** Such as `acme/shop#12`. */
export const describeSubject = ({ repository, number }: Subject): string =>
  number === undefined ? repository : `${repository}#${number}`;

export const withSubject = (subject: Subject | undefined, question: string): string =>
  subject === undefined ? question : `${describeSubject(subject)}: ${question}`;
