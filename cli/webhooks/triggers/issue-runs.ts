/**
 * Limits an issue to one active run.
 *
 * Invariants
 * 1. The issue's file has a start's arguments before they are sent. If the answer is lost, the next delivery for the
 *    issue repeats that start, which is idempotent, and so finds the run.
 * 2. The caller handles an issue's deliveries one at a time.
 */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { type SpaceLocation, webhookPaths } from "../../../launcher/stack/notifier.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { digestHex, digestOf } from "../../../shared/core/contract/canonical.ts";
import { ErrorCode } from "../../../shared/core/contract/errors.ts";
import { writePrivate } from "../../../shared/identity/keys/folder.ts";
import type { Runs } from "../../../shared/workflows/client/types.ts";
import type { Started } from "../../../shared/workflows/contract/shapes.ts";
import { readStored } from "../files.ts";
import type { Delivery } from "./delivery.ts";
import { issueKey } from "./issue.ts";
import { Trigger } from "./store.ts";

const Start = Trigger.shape.start.extend({ key: z.string() });
type Start = z.infer<typeof Start>;
const IssueRun = z.union([z.object({ key: z.string(), runId: z.string() }), z.object({ starting: Start })]);
type Host = Pick<Runs, "start" | "get">;

/** Repeating a start with one of these errors would only fail again, and block the issue. */
const isRefused = (thrown: unknown): boolean =>
  [ErrorCode.BadRequest, ErrorCode.Conflict].some((code) => isCode(thrown, code));

/** An actor's tasks share the limit. A trigger with another program has its own, and only if it has labels. */
export function issueFile(location: SpaceLocation, trigger: Trigger, { forge }: Delivery): string | undefined {
  const { actor, isTask, name, labels } = trigger;
  const issue = forge && issueKey(forge);
  if (issue === undefined || (!isTask && labels === undefined)) return undefined;
  return join(webhookPaths(location).issues, digestHex(digestOf([actor, isTask ? "" : name, issue].join("\n"))));
}

export async function startForIssue(runs: Host, file: string, args: Start): Promise<Started> {
  writePrivate(file, JSON.stringify({ starting: args }));
  try {
    const started = await runs.start(args);
    writePrivate(file, JSON.stringify({ key: args.key, runId: started.runId }));
    return started;
  } catch (thrown) {
    if (isRefused(thrown)) rmSync(file);
    throw thrown;
  }
}

/** Returns the issue's unfinished run, unless it is that of `key`. `created` is true if it has only now started. */
export async function activeRun(
  runs: Host,
  file: string,
  key: string,
): Promise<Pick<Started, "runId" | "created"> | undefined> {
  const last = readStored(file, IssueRun);
  if (last === undefined || ("starting" in last ? last.starting : last).key === key) return undefined;
  try {
    const run =
      "starting" in last
        ? await startForIssue(runs, file, last.starting)
        : { ...(await runs.get(last.runId)), created: false };
    return run.endedAt === undefined ? run : undefined;
  } catch (thrown) {
    if ("starting" in last ? isRefused(thrown) : isCode(thrown, ErrorCode.NotFound)) return undefined;
    throw thrown;
  }
}
