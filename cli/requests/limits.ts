/** `cotal task limits`: shows or sets the limits that roles have for each caller. Only the operator can. */
import { type Command, Option } from "commander";
import { ROLE_TOKEN } from "../../shared/core/contract/grammar.ts";
import { type Call, callBuiltin } from "../../shared/endpoints/client/caller.ts";
import { watchRestarts } from "../../shared/endpoints/client/restart-wait.ts";
import { EndpointName } from "../../shared/endpoints/contract/wire/names.ts";
import {
  type CallerLimits,
  DEFAULT_CALLER_LIMITS,
  MAX_OPEN_REQUESTS,
  ROLE_LIMITS_CLUSTER,
  type RoleLimits,
} from "../../shared/requests/contract/caller-limits.ts";
import { withClient } from "../core/connection/operator.ts";
import { UsageError, wholeNumber } from "../core/exit.ts";
import { examples } from "../core/output/help.ts";
import type { Output } from "../core/output/output.ts";
import { tableWithHeader } from "../core/output/text.ts";
import { adminCredentials } from "../identity/identity.ts";
import { type Invocation, handle } from "../program.ts";

type Options = {
  readonly maxOpenRequests?: number;
  readonly maxRequestsPerHour?: number;
  readonly maxFileMib?: number;
  readonly remove?: boolean;
};

const MAX_NUMBER = 1e9;

export const listRoleLimits = async (call: Call): Promise<RoleLimits[]> =>
  (await callBuiltin(call, ROLE_LIMITS_CLUSTER, "role-limits", {})).roles;

export async function storeRoleLimits(call: Call, { role, perCaller, team }: RoleLimits): Promise<void> {
  const args = { role, ...(perCaller && { perCaller }), ...(team !== undefined && { team }) };
  await callBuiltin(call, ROLE_LIMITS_CLUSTER, "role-limits-set", args);
}

export const describeLimits = ({ maxOpenRequests, maxRequestsPerHour, maxFileMiB }: CallerLimits): string =>
  `${maxOpenRequests} open requests, ${maxRequestsPerHour} requests an hour and ${maxFileMiB} MiB of files`;

export function addLimitsCommand(task: Command): void {
  const { maxOpenRequests, maxRequestsPerHour, maxFileMiB } = DEFAULT_CALLER_LIMITS;
  const limit = (flag: string, text: string, min: number, max = MAX_NUMBER): Option =>
    new Option(`${flag} <n>`, text).argParser(wholeNumber(flag, min, max)).conflicts("remove");
  const command = task
    .command("limits [role]")
    .description(
      "Show or set a role's limits for each caller. With them, it serves its callers in turn. For the operator.",
    )
    .addOption(
      limit("--max-open-requests", `refuse further requests (at first ${maxOpenRequests})`, 1, MAX_OPEN_REQUESTS),
    )
    .addOption(limit("--max-requests-per-hour", `let further requests wait (at first ${maxRequestsPerHour})`, 1))
    .addOption(limit("--max-file-mib", `refuse further files (at first ${maxFileMiB})`, 0))
    .option("--remove", "serve the role's requests in the order of their arrival again")
    .addHelpText("after", examples("task limits", "task limits triage --max-open-requests 50"));
  handle<Options>(command, run);
}

async function run({ options, out, target: getTarget }: Invocation<Options>, role?: string): Promise<void> {
  const { maxOpenRequests, maxRequestsPerHour, maxFileMib: maxFileMiB, remove = false } = options;
  const isChange = remove || (maxOpenRequests ?? maxRequestsPerHour ?? maxFileMiB) !== undefined;
  if (role === undefined ? isChange : !ROLE_TOKEN.test(role))
    throw new UsageError("name a role, with 1 to 64 letters, digits, _ and -");
  const target = getTarget();
  await withClient(target, await adminCredentials(target, options, out), async (client) => {
    const call = watchRestarts(client.call, [EndpointName.Delivery]).waiting();
    const stored = (await listRoleLimits(call)).filter((each) => role === undefined || each.role === role);
    if (role === undefined || !isChange) return printLimits(out, stored);

    const { perCaller: before = DEFAULT_CALLER_LIMITS, team } = stored[0] ?? {};
    const changed: CallerLimits = {
      maxOpenRequests: maxOpenRequests ?? before.maxOpenRequests,
      maxRequestsPerHour: maxRequestsPerHour ?? before.maxRequestsPerHour,
      maxFileMiB: maxFileMiB ?? before.maxFileMiB,
    };
    const limits = remove ? { role } : { role, perCaller: changed, team };
    await storeRoleLimits(call, limits);
    const text = remove ? "has no limits for each caller" : `allows each caller ${describeLimits(changed)}`;
    out.item({ kind: "role-limits", ...limits }, `The role ${role} ${text}.`);
    if (team !== undefined) out.note("The next cotal team up applies the team file's limits again.");
  });
}

function printLimits(out: Output, roles: readonly RoleLimits[]): void {
  const rows = roles.flatMap(({ role, perCaller, team }) => {
    if (perCaller === undefined) return [];
    out.item({ kind: "role-limits", role, perCaller, team });
    return [[role, perCaller.maxOpenRequests, perCaller.maxRequestsPerHour, perCaller.maxFileMiB].map(String)];
  });
  if (rows.length === 0) out.lines("No limits are set, so requests are served in the order of their arrival.");
  else out.lines(...tableWithHeader(["role", "open requests", "requests an hour", "MiB of files"], rows));
}
