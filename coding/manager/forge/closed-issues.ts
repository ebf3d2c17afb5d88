/** Finds out which dependencies of some open issues are already closed. */
import { z } from "zod";
import type { Issue } from "../../contract/forge.ts";
import type { Forge } from "../../forge/forge.ts";
import { dependenciesOfIssue } from "../../forge/issue-dependencies.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { ErrorCode } from "../../../shared/core/contract/errors.ts";
import { refusal } from "./settings.ts";

/** Each costs a request, and anyone who can open an issue can name them. */
const MAX_LOOKUPS = 200;

const State = z.object({ state: z.string() });

export async function closedDependencies(forge: Forge, issues: readonly Issue[]): Promise<number[]> {
  const others = new Set(issues.flatMap((issue) => dependenciesOfIssue(issue).numbers));
  for (const { number } of issues) others.delete(number);
  if (others.size > MAX_LOOKUPS)
    throw refusal(`the issues depend on more than ${MAX_LOOKUPS} others`, "give the label to fewer issues");
  const closed: number[] = [];
  for (const number of others) if (await isClosed(forge, number)) closed.push(number);
  return closed;
}

/** An issue that does not exist is not closed, because its number is probably a mistake. */
async function isClosed(forge: Forge, number: number): Promise<boolean> {
  try {
    return (await forge.call("GET", `/issues/${number}`, State)).state === "closed";
  } catch (thrown) {
    if (isCode(thrown, ErrorCode.NotFound)) return false;
    throw thrown;
  }
}
