/** Runs everyday clients through routine events, in an order that the seed decides, and collects every error they get. */
import { setTimeout as sleep } from "node:timers/promises";
import { pause } from "../../../../shared/core/async/wait.ts";
import { stopAllProcesses } from "../../../support/programs/cli.ts";
import { randomFor } from "../../../support/random/seeded.ts";
import { echoAgent, mcp, tail, team } from "../everyday/messages.ts";
import { type Orders, startOrders } from "../everyday/orders.ts";
import type { Request, User } from "../everyday/user.ts";
import { caller, loopingRuns, ownService, schedule, task } from "../everyday/work.ts";
import { newLogDirectory } from "../trial.ts";
import { EVENTS, FAULTS, type Week } from "./events.ts";
import { type SpaceShape, startWeekSpace } from "./space.ts";

type Clients = Readonly<Record<string, (user: User, orders: Orders) => Promise<Request>>>;

export type WeekOptions = SpaceShape & {
  readonly clients?: Clients;
  readonly events?: readonly string[];
  /** The week lasts at least this long. */
  readonly minSeconds: number;
};

const ALL_CLIENTS: Clients = {
  echoAgent,
  tail,
  mcp,
  team,
  caller,
  ownService,
  schedule,
  task,
  shortRuns: loopingRuns(1),
  longRuns: loopingRuns(1, 300),
};
/** A task starts several processes, and the week is not a test of overload. */
const BETWEEN_REQUESTS_MS = { task: 20_000, other: 1500 };
const BETWEEN_EVENTS_MS = { min: 2000, max: 6000 };

const print = (text: string): void => console.error(`${new Date().toISOString()} ${text}`);

/** Returns the errors. Every client makes at least one request, and one that gets no result in time is an error. */
export async function runWeek(options: WeekOptions): Promise<string[]> {
  const space = await startWeekSpace(options);
  space.defer(stopAllProcesses);
  const errors: string[] = [];
  const excused = { until: 0 };
  let isOver = false;
  const fail = (message: string): void => {
    if (isOver) return;
    print(`ERROR ${message}`);
    errors.push(message);
  };
  // A lost connection loses live posts, even if no request happens to fail.
  const onDisconnect = (actor: string): void => {
    if (Date.now() > excused.until) fail(`${actor} lost its connection`);
  };
  const user: User = { ...space, directory: space.root, fail, onDisconnect };
  try {
    await exercise({ space, user, orders: await startOrders(user), excused }, options);
  } catch (error) {
    fail(String(error));
  }
  isOver = true;
  if (errors.length > 0) {
    const logs = newLogDirectory();
    space.saveLogs(logs);
    print(`Logs are in ${logs}`);
  }
  await space.stop();
  return errors;
}

async function exercise(week: Week, options: WeekOptions): Promise<void> {
  const { clients = ALL_CLIENTS, events = Object.keys(EVENTS), minSeconds } = options;
  const requests = new Map<string, Request>();
  for (const [name, start] of Object.entries(clients)) requests.set(name, await start(week.user, week.orders));
  const ending = new AbortController();
  const working = [...requests].map(([name, request]) => repeatRequests(week, name, request, ending.signal));
  try {
    await Promise.all([runEvents(week, events), pause(minSeconds * 1000, ending.signal)]);
  } finally {
    ending.abort();
  }
  await Promise.all(working);
  print(`${week.orders.writes.size} writes`);
}

async function repeatRequests(
  { user, excused }: Week,
  name: string,
  request: Request,
  ending: AbortSignal,
): Promise<void> {
  let count = 0;
  let needsAnother = false;
  while (!ending.aborted || needsAnother) {
    count += 1;
    const begunAt = Date.now();
    await request(`${name}-${count}-`).catch((error) => {
      if (begunAt > excused.until) user.fail(`${name}: ${error}`);
      else print(`Excused: ${name}: ${error}`);
    });
    needsAnother = begunAt <= excused.until;
    await pause(BETWEEN_REQUESTS_MS[name] ?? BETWEEN_REQUESTS_MS.other, ending);
  }
  print(`${name}: ${count} requests`);
}

async function runEvents(week: Week, names: readonly string[]): Promise<void> {
  const random = randomFor("The order of events");
  const wait = () => sleep(random.int(BETWEEN_EVENTS_MS.min, BETWEEN_EVENTS_MS.max));
  const remaining = [...names];
  await wait();
  while (remaining.length > 0) {
    const [name] = remaining.splice(random.int(0, remaining.length - 1), 1);
    print(`Event: ${name}`);
    await { ...EVENTS, ...FAULTS }[name!]!(week);
    await wait();
  }
}
