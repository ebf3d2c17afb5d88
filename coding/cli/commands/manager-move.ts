/** `cotal manager move`: continues a manager's tasks on the other managers of their repository. */
import type { Command } from "commander";
import { MoveAnswer } from "../../contract/assignments.ts";
import { WORKSPACE_CLUSTER } from "../../contract/workspace.ts";
import { LIFECYCLE_UID } from "../../../shared/core/contract/grammar.ts";
import { addBuiltinEndpoint } from "../../../shared/endpoints/client/builtin-digests.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import { withClient } from "../../../cli/core/connection/operator.ts";
import { Exit, UsageError } from "../../../cli/core/exit.ts";
import { oneLine } from "../../../cli/core/output/text.ts";
import { adminCredentials } from "../../../cli/identity/identity.ts";
import { type Invocation, handle } from "../../../cli/program.ts";

const DEADLINE_MS = 60_000;

export function registerMove(group: Command): void {
  handle(
    group
      .command("move <id>")
      .description("Move your tasks from a manager to others of their repository. The operator moves everyone's."),
    move,
  );
}

async function move({ options, out, target }: Invocation<object>, manager = ""): Promise<Exit> {
  if (!LIFECYCLE_UID.test(manager))
    throw new UsageError(`${manager} is not a manager's instance id`, { next: "use the id that cotal doctor shows" });
  addBuiltinEndpoint(EndpointName.Manager, WORKSPACE_CLUSTER);
  const credentials = await adminCredentials(target(), options, out, {});
  const reply = await withClient(target(), credentials, ({ call }) =>
    call(EndpointName.Manager, "move-tasks", { manager }, { deadlineMs: DEADLINE_MS }),
  );
  const { moved, notMoved } = MoveAnswer.parse(reply.data);
  for (const { run, to } of moved) out.item({ kind: "task-moved", run, to }, `Moved run ${run} to the manager ${to}.`);
  for (const { run, reason } of notMoved)
    out.item({ kind: "task-not-moved", run, reason }, `Run ${run} cannot move, because ${oneLine(reason)}.`);
  if (moved.length + notMoved.length === 0) out.lines("That manager has no task that you may move.");
  return notMoved.length === 0 ? Exit.Done : Exit.Findings;
}
