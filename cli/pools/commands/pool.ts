/** `cotal pool`: shows the depth, age and leases of work pools. */
import type { Command } from "commander";
import { readPools } from "../../../shared/pools/client.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import { writeToken } from "../../../shared/endpoints/contract/wire/forms.ts";
import type { PoolInfo } from "../../../shared/pools/contract/commands.ts";
import { adminCredentials } from "../../identity/identity.ts";
import { withClient } from "../../core/connection/operator.ts";
import { argument } from "../../core/exit.ts";
import { examples } from "../../core/output/help.ts";
import type { Output } from "../../core/output/output.ts";
import { tableWithHeader } from "../../core/output/text.ts";
import { formatAge, withIsoTimestamps } from "../../core/output/time.ts";
import { type Invocation, handle } from "../../program.ts";
import { endpointName } from "../../endpoints/commands/endpoints.ts";

const LISTED_ITEMS = 100;

export function registerPool(program: Command): void {
  const command = program
    .command("pool [endpoint] [pool]")
    .description(`List work pools. With an endpoint, also list its ${LISTED_ITEMS} oldest items and their leases.`)
    .addHelpText("after", examples("pool", "pool com.example.words count"));
  handle(command, show);
}

async function show({ options, out, target }: Invocation<object>, endpoint?: string, pool?: string): Promise<void> {
  if (pool) argument(() => writeToken("pool", pool));
  const args = endpoint ? { endpoint: endpointName(endpoint), pool: pool || undefined, items: LISTED_ITEMS } : {};
  const credentials = await adminCredentials(target(), options, out, {});
  const pools = await withClient(target(), credentials, ({ call }) => readPools(call, args));
  if (pools.length === 0) {
    if (!endpoint) return out.note("No work pools. Declare one with definePool.");
    throw notExecuted(ErrorCode.NotFound, `${endpoint} has no ${pool ? `pool ${pool}` : "pools"}`, "see cotal pool");
  }
  printPools(out, pools);
  printItems(out, pools);
}

const ageOf = (at: number | undefined): string => (at === undefined ? "-" : formatAge(Math.max(0, Date.now() - at)));

function printPools(out: Output, pools: readonly PoolInfo[]): void {
  for (const { items: _, ...pool } of pools) out.item({ kind: "pool", ...withIsoTimestamps(pool, "oldestAt") });
  const rows = pools.map(({ endpoint, pool, depth, capacity = "-", started, oldestAt }) =>
    [endpoint, pool, depth, capacity, started, ageOf(oldestAt)].map(String),
  );
  out.lines(...tableWithHeader(["ENDPOINT", "POOL", "DEPTH", "CAPACITY", "STARTED", "OLDEST"], rows));
}

function printItems(out: Output, pools: readonly PoolInfo[]): void {
  const all = pools.flatMap(({ endpoint, pool, items }) => items.map((item) => ({ endpoint, pool, ...item })));
  for (const { lease, ...item } of all) {
    const leased = lease && { lease: withIsoTimestamps(lease, "deadline") };
    out.item({ kind: "item", ...withIsoTimestamps(item, "acceptedAt"), ...leased });
  }
  const hasTargets = all.some(({ target }) => target !== undefined);
  const rows = all.map(({ pool, id, acceptedAt, attempts, lease, target }) => [
    pool,
    id,
    ...(hasTargets ? [target ? dotForm(target) : "-"] : []),
    ageOf(acceptedAt),
    String(attempts),
    lease ? `${lease.worker}, ${formatAge(Math.max(0, lease.deadline - Date.now()))} left` : "-",
  ]);
  const header = ["POOL", "ITEM", ...(hasTargets ? ["TARGET"] : []), "AGE", "ATTEMPTS", "LEASE"];
  if (rows.length > 0) out.lines("", ...tableWithHeader(header, rows));
}
