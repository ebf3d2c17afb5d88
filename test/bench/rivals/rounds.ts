/** The program that measures for `rivals`. Its arguments are the frameworks' names, and it prints its `Results` as JSON. */
import { pause } from "../live/jobs.ts";
import { cpuTimeMs, proportionalMiB, reapedCpuTimeMs } from "../support/resident.ts";
import { printRound, sized } from "../support/rounds.ts";
import { sum } from "../tickets/meter.ts";
import { startCotal } from "./cotal.ts";
import { startRival } from "./rival.ts";
import { type Side, assertStoresConversation, tickets } from "./side.ts";

/** CPU milliseconds for one ticket, by process. */
export type Cost = Record<string, number>;
export type Round = { readonly plain: Cost; readonly streamed: Cost; readonly memoryMiB: number };
export type Results = Record<string, Round[]>;

const ROUNDS = sized(3, 5);
const AT_ONCE = 8;
/** Each of these counts once without streaming, and once with it. */
const [WARM_UP, TICKETS] = [sized(120, 1000), sized(32, 200)];
/** The last writes of a ticket can follow its answer. */
const SETTLE_MS = 500;

function cpuOf(side: Side): Cost {
  const cost: Cost = {};
  for (const [pid, name] of side.processes()) cost[name] = (cost[name] ?? 0) + cpuTimeMs(pid) + reapedCpuTimeMs(pid);
  return cost;
}

async function costOf(side: Side, isStreamed: boolean): Promise<Cost> {
  const before = cpuOf(side);
  await tickets(side, TICKETS, AT_ONCE, isStreamed);
  await pause(SETTLE_MS);
  const after = Object.entries(cpuOf(side));
  return Object.fromEntries(after.map(([name, ms]) => [name, (ms - (before[name] ?? 0)) / TICKETS]));
}

async function warmUp(side: Side): Promise<void> {
  for (const isStreamed of [false, true]) {
    await assertStoresConversation(side, isStreamed);
    await tickets(side, WARM_UP, AT_ONCE, isStreamed);
  }
  await pause(SETTLE_MS);
  console.error(`${side.name} has warmed up.`);
}

await using cleanup = new AsyncDisposableStack();
const sides = [await startCotal(cleanup)];
for (const name of process.argv.slice(2).filter((arg) => arg !== "--full")) sides.push(await startRival(cleanup, name));
await Promise.all(sides.map(warmUp));

const results: Results = Object.fromEntries(sides.map(({ name }) => [name, []]));
for (let round = 1; round <= ROUNDS; round += 1) {
  for (const side of round % 2 === 0 ? sides.toReversed() : sides) {
    const [plain, streamed] = [await costOf(side, false), await costOf(side, true)];
    const memoryMiB = sum(Array.from(side.processes().keys(), proportionalMiB));
    results[side.name].push({ plain, streamed, memoryMiB });
    printRound(round, ROUNDS, { [side.name]: results[side.name].at(-1) });
  }
}
console.log(JSON.stringify(results));
