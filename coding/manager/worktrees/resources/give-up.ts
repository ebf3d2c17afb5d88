/**
 * Runs the command `teardown`, which undoes what a checkout's setup and tests created outside it.
 *
 * Invariants
 * 1. It runs in the checkout, with the files that the setup left, so the directory stays until it has succeeded. It never
 *    runs in the user's own checkout, where a file such as `.env` names the user's own database.
 * 2. A worktree's record has `needsSetup` before it starts.
 */
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import type { TeamCommand } from "../../../../shared/agents/files/team-commands.ts";
import type { ExecResult } from "../../../contract/workspace.ts";
import { CotalError, ErrorCode } from "../../../../shared/core/contract/errors.ts";
import type { Log } from "../../../../shared/daemon/process/log.ts";
import type { Copy } from "../../processes/sandboxes.ts";
import type { Telemetry } from "../../telemetry.ts";
import { describeFailure } from "../../processes/commands.ts";
import { type Tools, addCheckout, commandDirectory, discardCheckout } from "../checkouts.ts";
import type { WorktreeRecords } from "../records.ts";
import type { Reservation } from "./reservations.ts";
import { teardownPolicy } from "./teardown-policy.ts";
import { type Resources, resourceVariables } from "./variables.ts";

const DEFAULT_TIMEOUT_MS = 300_000;
const QUOTED_CHARACTERS = 700;

type Context = {
  readonly tools: Tools;
  readonly records: WorktreeRecords;
  readonly log: Log;
  readonly telemetry?: Pick<Telemetry, "tornDown"> | undefined;
};

/** Tears a checkout down and removes its reservation, and a temporary one's directory. Safe to repeat. */
export async function giveUp(context: Context, reservation: Reservation): Promise<void> {
  const { tools } = context;
  const { path, resources, isTemporary } = reservation;
  if (resources !== undefined) {
    await runCommand(context, reservation, resources);
    await tools.reservations.release(reservation);
  }
  if (!isTemporary) return;
  await discardCheckout(tools, reservation);
  tools.reservations.forget(path);
}

async function runCommand(context: Context, reservation: Reservation, resources: Resources): Promise<void> {
  const { tools, records, telemetry } = context;
  const command = commandFor(context, reservation);
  if (command === undefined) return;
  const record = records.get(reservation.path);
  if (record !== undefined) records.save(record, { needsSetup: true });
  const checkout = { ...(record ?? reservation), resources };
  const run = existsSync(join(checkout.path, ".git")) ? runIn : runInNewCheckout;
  const result = await run(tools, checkout, command);
  if (!result.ok)
    throw new CotalError(ErrorCode.FailedPrecondition, describeFailure("teardown", result, QUOTED_CHARACTERS));
  telemetry?.tornDown("ok");
}

/** If a checkout was set up with a teardown, the declared command replaces that one, so that it can be corrected. */
function commandFor({ tools, log }: Context, { teardown, path, resources }: Reservation): TeamCommand | undefined {
  if (teardown !== undefined) {
    const command = tools.commands.find("teardown") ?? { ...teardown, repeatable: true };
    return command.automatic === false ? undefined : command;
  }
  const { command, isUndecided } = teardownPolicy(tools);
  if (isUndecided)
    log.warn("Not running the command teardown; set its field automatic in cotal.yaml", { path, id: resources?.id });
  return command;
}

type Checkout = Copy & { readonly resources: Resources };

async function runIn(tools: Tools, checkout: Checkout, command: TeamCommand): Promise<ExecResult> {
  // After a crash, the worktree's record may not have the resources yet.
  const variables = { ...resourceVariables(checkout.resources), COTAL_CHECKOUT: checkout.repository };
  const timeoutMs = command.timeout ?? DEFAULT_TIMEOUT_MS;
  tools.copies.add(checkout);
  try {
    return await tools.commands.run(command, commandDirectory(tools, checkout), { variables, timeoutMs });
  } finally {
    tools.copies.delete(checkout);
  }
}

/** For a checkout that someone has deleted. The new one has only the tracked files of the workspace's last commit. */
async function runInNewCheckout(tools: Tools, deleted: Checkout, command: TeamCommand): Promise<ExecResult> {
  const { repository, sandbox, shell, untrusted, resources } = deleted;
  const path = join(dirname(deleted.path), `teardown+${resources.id}`);
  const checkout = { repository, sandbox, shell, untrusted, resources, path };
  // An interrupted attempt leaves the directory behind.
  await discardCheckout(tools, checkout);
  try {
    await addCheckout(tools, checkout, { commit: await tools.git.run(repository, ["rev-parse", "HEAD"]) });
    return await runIn(tools, checkout, command);
  } finally {
    await discardCheckout(tools, checkout);
  }
}
