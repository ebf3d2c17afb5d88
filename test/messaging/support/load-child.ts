/**
 * Runs agents with the traffic of the `load` benchmark until it is killed. Arguments: a plan file and this process's
 * number. It appends `joined AGENT`, `expected READER TEXT` and `received READER TEXT` lines to the plan's log.
 */
import { appendFileSync, existsSync, openSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { type Session, connect } from "../../../shared/sdk/index.ts";

export type LoadPlan = {
  readonly servers: readonly string[];
  /** The credential of each actor, `load_0` first. */
  readonly creds: readonly string[];
  readonly channels: number;
  readonly processes: number;
  readonly log: string;
  /** Agents send while this file exists. */
  readonly sendFlag: string;
};

const [file = "", processNumber] = process.argv.slice(2);
const plan = JSON.parse(readFileSync(file, "utf8")) as LoadPlan;
const agents = [...plan.creds.keys()];
const log = openSync(plan.log, "a");
// Synchronous, so that a message is logged before it is acknowledged. A line cut by a kill cannot damage the next one.
const write = (lines: readonly string[]): void => appendFileSync(log, `\n${lines.join(";\n")};`);
const channelOf = (agent: number): string => `load.c${agent % plan.channels}`;

async function run(session: Session, agent: number): Promise<void> {
  const channel = channelOf(agent);
  const readers = agents.filter((other) => other !== agent && channelOf(other) === channel);
  const peer = (agent + 1) % agents.length;
  session.onItem(({ text }) => write([`received ${agent} ${text}`]), { role: false, concurrency: 64 });
  const join = () => session.join(channel, { replay: false }).catch(() => undefined);
  while ((await join())?.state !== "joined durable") await sleep(500);
  write([`joined ${agent}`]);
  for (let n = agent; ; n += 1) {
    await sleep(1000);
    if (!existsSync(plan.sendFlag)) continue;
    const text = `${process.pid}-${agent}-${n}`;
    const isPost = n % 5 < 2;
    const sent = isPost ? session.send(channel, text) : session.dm(`${session.me.principal.owner}.load_${peer}`, text);
    sent.then(
      () => write((isPost ? readers : [peer]).map((reader) => `expected ${reader} ${text}`)),
      () => undefined,
    );
  }
}

process.on("disconnect", () => process.exit(0));
for (const [agent, text] of plan.creds.entries()) {
  if (Math.floor((agent * plan.processes) / agents.length) !== Number(processNumber)) continue;
  void run(await connect({ servers: plan.servers, credentials: { kind: "static", text } }), agent);
}
