/** Prepares a trigger's task or review once for each repository, because their personas and tests differ. */
import { agentsOf } from "../../client/agents.ts";
import type { RepositoriesAnswer, ServedRepository } from "../../contract/repositories.ts";
import { isObject } from "../../../shared/core/contract/json.ts";
import type { Session } from "../../../shared/sdk/session/types.ts";
import { distinctRepositories } from "../../../shared/workflows/contract/repository-names.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { PreparedTask as Task } from "../task/prepare.ts";
import { findServed, notServedError } from "../task/repository.ts";
import { warn } from "../../../cli/core/connection/project-notices.ts";
import { UsageError } from "../../../cli/core/exit.ts";
import type { Output } from "../../../cli/core/output/output.ts";
import { oneLine } from "../../../cli/core/output/text.ts";
import type { Trigger, TriggerRepository } from "../../../cli/webhooks/triggers/store.ts";

type PreparedTask = Pick<Task, "args" | "plan">;
type PrepareIn = (repository: string | undefined) => Promise<PreparedTask | undefined>;
type Prepared = {
  readonly start: PreparedTask["args"];
  readonly repositories: TriggerRepository[];
  readonly plan: string[][];
};

/** `terms.repositories` has the names of `--repository`. Returns undefined if the workflow has errors. */
export async function prepareForRepositories(
  terms: Pick<Trigger, "scheme" | "repositories">,
  prepareIn: PrepareIn,
  session: Session,
  out: Output,
): Promise<Prepared | undefined> {
  const wanted = terms.repositories?.map(({ name }) => name);
  if (terms.scheme === "standard") {
    if (wanted !== undefined && wanted.length > 1)
      throw new UsageError("the events of --scheme standard name no repository", { next: "set a trigger for each" });
    return prepareOnce(await prepareIn(wanted?.[0]), []);
  }
  const answer = await agentsOf(session).repositories({ identify: true });
  const isCheckout = answer.unreachable.length === 0 && !answer.repositories.some(({ isConfigured }) => isConfigured);
  // A checkout and its fork are one workspace, so its tasks need not name a repository.
  if (isCheckout) return prepareOnce(await prepareIn(undefined), entriesOfCheckout(answer, wanted, out));

  const entries = selectRepositories(answer, wanted).map((each) => entryOf(each, out));
  if (wanted === undefined && answer.unreachable.length > 0)
    warn(out, `the manager ${answer.unreachable.join(", ")} did not answer`, "set the trigger again once it runs");
  const tasks: PreparedTask[] = [];
  const repositories: TriggerRepository[] = [];
  for (const entry of entries) {
    const task = await prepareIn(entry.name);
    if (task === undefined) return undefined;
    tasks.push(task);
    repositories.push({ ...entry, input: isObject(task.args.input) ? task.args.input : {} });
  }
  const [first] = tasks;
  return first && { start: first.args, repositories, plan: tasks.flatMap(({ plan }) => plan) };
}

/** The user may know of a repository that the remotes do not show, such as the one that a fork was made from. */
function entriesOfCheckout(answer: RepositoriesAnswer, wanted: string[] | undefined, out: Output): TriggerRepository[] {
  if (wanted === undefined && answer.repositories.length === 0) {
    const message = "the workspace has no remote on a forge, so the events of any repository start a task there";
    warn(out, message, "limit them with --repository");
  }
  if (wanted === undefined) return selectRepositories(answer).map((each) => entryOf(each, out));
  return wanted.map((name) => {
    const served = findServed(answer.repositories, name);
    if (served !== undefined) return entryOf(served, out);
    warn(out, `the workspace is not known to be a clone of ${name}, whose events start tasks there`, "check the name");
    return { name };
  });
}

function entryOf({ name, identity, problem }: ServedRepository, out: Output): TriggerRepository {
  if (problem !== undefined)
    out.note(oneLine(`The trigger knows ${name} only by its name, so set it again after a rename: ${problem}`));
  return { name, ...identity };
}

function prepareOnce(task: PreparedTask | undefined, repositories: TriggerRepository[]): Prepared | undefined {
  const rows = repositories.map(({ name }) => ["repository", name]);
  return task && { start: task.args, repositories, plan: [...rows, ...task.plan] };
}

/** Without `wanted`, takes the space's configured repositories, or else what its workspace is a clone of. */
export function selectRepositories(
  { repositories, unreachable }: RepositoriesAnswer,
  wanted?: readonly string[],
): ServedRepository[] {
  if (wanted !== undefined) {
    const found = wanted.map((name) => {
      const served = findServed(repositories, name);
      if (served === undefined) throw notServedError(name, repositories);
      return served;
    });
    return distinctRepositories(found);
  }
  const configured = repositories.filter(({ isConfigured }) => isConfigured);
  if (configured.length === 0 && unreachable.length > 0) {
    const message = `the manager ${unreachable.join(", ")} did not say which repository it works on`;
    throw notExecuted(ErrorCode.Unavailable, message, "start or upgrade it");
  }
  return distinctRepositories(configured.length > 0 ? configured : repositories);
}
