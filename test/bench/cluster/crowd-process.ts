/** A process with many signed-in agents, which have presence and are in channels. It checks that what they send arrives. */
import { join } from "node:path";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { retry } from "../../../shared/core/async/retry.ts";
import type { Limits, Session } from "../../../shared/sdk/index.ts";
import { pause } from "../live/jobs.ts";
import { answerParent } from "../support/child.ts";
import { median } from "../support/line.ts";
import { timed } from "../support/rounds.ts";
import { type Place, credentialsOf, numbers } from "./agents.ts";

export type CrowdJob =
  /** `root` is the checkout whose SDK the agents use. */
  | { name: "grow"; count: number; place: Place; root: string; limits: Partial<Limits> }
  | { name: "chatter"; perSecond: number; seconds: number }
  | { name: "message-all" | "post-all" | "call" | "counts" };

export type CrowdCounts = { expected: number; missing: number; repeated: number; errors: number; online: number };

const CHANNEL_SIZE = 25;
const PATIENTLY = { retryIf: () => true, delay: 1000, timeoutMs: 600_000 };

const sessions: Session[] = [];
/** Both have `agent text`. A message is expected once the broker has confirmed it. */
const [expected, received] = [new Set<string>(), new Set<string>()];
let [repeated, errors, sentCount] = [0, 0, 0];

const channelOf = (agent: number): string => `room${Math.floor(agent / CHANNEL_SIZE)}`;

/** The manual's loop, which nobody starts again after an error. */
async function read(session: Session, agent: number): Promise<void> {
  try {
    for await (const { text } of session.inbox()) {
      if (received.has(`${agent} ${text}`)) repeated += 1;
      received.add(`${agent} ${text}`);
    }
  } catch (error) {
    if (errors === 0) console.error(`agent ${agent}: ${String(error)}`);
  }
  errors += 1;
}

async function grow({ count, place, root, limits }: Extract<CrowdJob, { name: "grow" }>): Promise<void> {
  const { connect } = await import(join(root, "shared/sdk/index.ts"));
  await mapConcurrent(numbers(count).slice(sessions.length), 16, async (agent) => {
    const credentials = await credentialsOf(place, "on", agent);
    const session: Session = await retry(PATIENTLY, () => connect({ servers: place.servers, credentials, limits }));
    sessions[agent] = session;
    void read(session, agent);
    const isMember = ({ state }: { state: string }): boolean => state === "joined durable";
    await retry({ ...PATIENTLY, until: isMember }, () => session.join(channelOf(agent), { replay: false }));
    if ((agent + 1) % 200 === 0) console.error(`${new Date().toISOString()} ${agent + 1} agents`);
  });
}

async function message(to: number, from = (to + 1) % sessions.length): Promise<string> {
  const text = String((sentCount += 1));
  await sessions[from].dm(sessions[to].me.id, text);
  expected.add(`${to} ${text}`);
  return `${to} ${text}`;
}

/** `first` is the channel's first member. */
async function post(first: number): Promise<string[]> {
  const text = String((sentCount += 1));
  await sessions[first].send(channelOf(first), text);
  const copies = numbers(CHANNEL_SIZE - 1).map((n) => `${first + 1 + n} ${text}`);
  for (const copy of copies) expected.add(copy);
  return copies;
}

async function untilReceived(keys: readonly string[]): Promise<void> {
  while (!keys.every((key) => received.has(key))) await pause(100);
}

async function chatter(perSecond: number, seconds: number): Promise<void> {
  for (const n of numbers(perSecond * seconds)) {
    // A send that fails promises nothing.
    message((n * 7) % sessions.length).catch(() => undefined);
    await pause(1000 / perSecond);
  }
}

answerParent(async (job: CrowdJob) => {
  const agents = numbers(sessions.length);
  switch (job.name) {
    case "grow":
      return grow(job);
    case "chatter":
      return void chatter(job.perSecond, job.seconds);
    case "message-all":
      return untilReceived(await mapConcurrent(agents, 256, (to) => retry(PATIENTLY, () => message(to))));
    case "post-all": {
      const firsts = agents.filter((agent) => agent % CHANNEL_SIZE === 0);
      return untilReceived((await mapConcurrent(firsts, 4, (first) => retry(PATIENTLY, () => post(first)))).flat());
    }
    case "call":
      return median(await mapConcurrent(agents.slice(0, 100), 1, (n) => timed(() => sessions[n].channels())));
    case "counts": {
      const peers = await retry(PATIENTLY, () => sessions[0].roster());
      const online = peers.filter(({ status }) => status !== "offline").length;
      return { expected: expected.size, missing: expected.difference(received).size, repeated, errors, online };
    }
  }
});
