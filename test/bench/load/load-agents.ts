/**
 * A process that runs some of the `load` benchmark's agents. Each posts, sends DMs and reads at a steady rate, using
 * the SDK or plain nats.js with one durable per agent.
 */
import { AckPolicy, jetstream, jetstreamManager } from "@nats-io/jetstream";
import { type NatsConnection, connect as dial, nuid } from "@nats-io/transport-node";
import { DEFAULT_LIMITS, connect } from "../../../shared/sdk/index.ts";
import { AckBody, jsApi } from "../../../shared/core/contract/broker-subjects.ts";
import { keyFromSeed } from "../../../shared/core/keys/keys.ts";
import { answerParent } from "../support/child.ts";
import { type SideName, pause, sinceStamp, stamp } from "../live/jobs.ts";
import { type Crew, type Outage, type Shift, type Told, actorOf } from "./load-crew.ts";
import { emptySpread, note } from "../support/spread.ts";

type Agent = {
  readonly post: (text: string) => Promise<unknown>;
  readonly write: (text: string) => Promise<unknown>;
  readonly listen: (onText: (text: string) => void) => void;
  readonly close: () => Promise<void>;
};

const OPEN_AT_ONCE = 8;
/** Time for the last messages of a run to arrive. */
const TAIL_MS = 3000;
/** A message that arrives later than this was part of a backlog. */
const LATE_MS = 10_000;

const SIDES: Readonly<Record<SideName, (crew: Crew, at: number, isReturning?: true) => Promise<Agent>>> = {
  ours: async ({ url, creds, channels, peers, limits, handlerMs }, at, isReturning) => {
    const channel = channels[at] ?? "";
    const session = await connect({
      servers: [url],
      limits,
      credentials: { kind: "static", text: creds[at] ?? "" },
    });
    try {
      const { class: kind, shortfall } = await session.join(channel, { replay: false });
      // A returning agent is still a member, even if the delivery service is too busy to confirm that.
      if (!isReturning && (kind !== "durable" || shortfall !== undefined))
        throw new Error(`joined ${kind}: ${shortfall ?? ""}`);
    } catch (error) {
      await session.close();
      throw error;
    }
    const listen: Agent["listen"] = (onText) => {
      const handle = ({ text }: { text: string }): Promise<unknown> | undefined => {
        onText(text);
        return handlerMs > 0 ? pause(handlerMs) : undefined;
      };
      session.onItem(handle, { role: false, concurrency: 64 });
    };
    return {
      post: (text) => session.send(channel, text),
      write: (text) => session.dm(`${session.me.principal.owner}.${actorOf(peers[at] ?? 0)}`, text),
      listen,
      close: () => session.close(),
    };
  },
  bare: async ({ url, creds, channels, peers, first, stream, hasFileConsumers }, at) => {
    const [text = ""] = creds;
    // nats.js signs in JavaScript, which would take most of a probe's time.
    const [jwt = "", seed = ""] = text.match(/^(?:eyJ|SU)\S+$/gm) ?? [];
    const { sign } = keyFromSeed(seed);
    const authenticator = (nonce = "") => ({ jwt, sig: Buffer.from(sign(Buffer.from(nonce))).toString("base64url") });
    const nc = await dial({ servers: url, authenticator });
    const subject = `${stream}.${channels[at] ?? ""}`;
    const durable = nuid.next();
    const { consumers } = await jetstreamManager(nc);
    const own = `${stream}.to.${first + at}`;
    await consumers.add(stream, {
      durable_name: durable,
      filter_subjects: [subject, own],
      ack_policy: AckPolicy.Explicit,
      mem_storage: !hasFileConsumers,
    });
    const js = jetstream(nc);
    return {
      post: (body) => js.publish(subject, body),
      write: (body) => js.publish(`${stream}.to.${peers[at] ?? 0}`, body),
      listen: (onText) => pulling(nc, jsApi.next(stream, durable), onText),
      close: () => nc.close(),
    };
  },
};

/** Matches the outstanding pulls of a session without a backlog. */
const PULLS = 4;

function pulling(nc: NatsConnection, next: string, onText: (text: string) => void): void {
  const reply = `_INBOX.${nuid.next()}`;
  const body = JSON.stringify({ batch: 1, expires: DEFAULT_LIMITS.pullExpiresMs * 1_000_000 });
  const pull = (): void => nc.publish(next, body, { reply });
  nc.subscribe(reply, {
    callback: (error, message) => {
      if (error !== null || nc.isClosed()) return;
      if (message.reply !== undefined && message.reply !== "") {
        nc.publish(message.reply, AckBody.Ack);
        onText(message.string());
      }
      pull();
    },
  });
  for (let out = 0; out < PULLS; out += 1) pull();
}

async function open(crew: Crew): Promise<Agent[]> {
  const agents: Agent[] = [];
  for (let from = 0; from < crew.channels.length; from += OPEN_AT_ONCE) {
    const some = crew.channels.slice(from, from + OPEN_AT_ONCE);
    agents.push(...(await Promise.all(some.map((_, n) => SIDES[crew.side](crew, from + n)))));
  }
  return agents;
}

/** The current run's message handler. */
let onText = (_agent: number, _text: string): void => undefined;

/** The number of posts among the first sends, spread evenly. */
const tenths = (sends: number, posts: number): number => Math.floor((sends * posts) / 10);

/** Tries again after a failure, as an agent's runner would. Returns `undefined` once the time `end` has passed. */
async function reopen(crew: Crew, at: number, end: number): Promise<Agent | undefined> {
  while (performance.now() < end) {
    const agent = await SIDES[crew.side](crew, at, true).catch(() => pause(1000));
    agent?.listen((text) => onText(at, text));
    if (agent !== undefined) return agent;
  }
  return undefined;
}

/** Every agent sends once per interval, at its own offset. A send that is still unsent at the end counts as failed. */
async function run(crew: Crew, agents: (Agent | undefined)[], seconds: number, outage?: Outage): Promise<Shift> {
  const { textBytes, posts, everySeconds } = crew;
  const received = agents.map(() => 0);
  const [receipt, shown] = [emptySpread(), emptySpread()];
  let [posted, written, failed, lastLateAt] = [0, 0, 0, 0];
  const began = performance.now();
  const end = began + seconds * 1000 + TAIL_MS;
  const pauseUntil = (ms: number): Promise<unknown> => pause(Math.max(0, began + ms - performance.now()));
  onText = (at, text) => {
    received[at] = (received[at] ?? 0) + 1;
    const ageMs = sinceStamp(text);
    note(shown, ageMs);
    if (ageMs > LATE_MS) lastLateAt = performance.now() - began;
  };
  const send = async (at: number, isPost: boolean): Promise<void> => {
    const [agent, text] = [agents[at], stamp().padEnd(textBytes, ".")];
    try {
      if (agent === undefined || performance.now() > end) throw new Error("not sent in time");
      await (isPost ? agent.post(text) : agent.write(text));
      if (isPost) posted += 1;
      else written += 1;
      note(receipt, sinceStamp(text));
    } catch {
      failed += 1;
    }
  };
  await Promise.all(
    agents.map(async (_, at) => {
      // Agents are dealt to the channels in turn, so this selects every second member of each channel.
      let away = outage && Math.floor((crew.first + at) / outage.channels) % 2 === 1 ? outage : undefined;
      for (let n = 0; ; n += 1) {
        const due = (n + at / agents.length) * everySeconds * 1000;
        if (due >= seconds * 1000) break;
        await pauseUntil(due);
        if (away !== undefined && due >= away.from * 1000) {
          await agents[at]?.close();
          await pauseUntil(away.until * 1000);
          agents[at] = await reopen(crew, at, end);
          // The agent sends again from the moment that it is back.
          const backAt = agents[at] === undefined ? away.until * 1000 : performance.now() - began;
          [away, n] = [undefined, Math.floor(backAt / (everySeconds * 1000))];
        } else await send(at, tenths(n + at + 1, posts) > tenths(n + at, posts));
      }
    }),
  );
  await pause(TAIL_MS);
  return { posted, written, failed, received: [...received], receipt, shown, lastLateAt };
}

let crew: Crew | undefined;
let agents: (Agent | undefined)[] = [];

answerParent(async (told: Told): Promise<unknown> => {
  if (told.kind === "open") {
    ({ crew } = told);
    agents = await open(told.crew);
    for (const [at, agent] of agents.entries()) agent?.listen((text) => onText(at, text));
    return agents.length;
  }
  if (told.kind === "run") {
    if (crew === undefined) throw new Error("nobody is here yet");
    return run(crew, agents, told.seconds, told.outage);
  }
  await Promise.all(agents.map(async (agent) => agent?.close()));
  return agents.length;
});
