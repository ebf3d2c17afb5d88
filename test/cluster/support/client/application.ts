/** The serving side of a client: its inbox, an endpoint and a pool's worker. Each records the work that it is given. */
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import {
  type Host,
  defineAction,
  defineCluster,
  definePool,
  handlersOf,
  hostEndpoint,
  startWorker,
  z,
} from "../../../../shared/sdk/endpoint/index.ts";
import { type InboxItem, type Session, connect } from "../../../../shared/sdk/index.ts";
import { servingApplication } from "../../../../shared/serving/index.ts";
import { until } from "../../../support/until.ts";
import {
  CHANNEL,
  ENDPOINT,
  ROLE,
  SERVICE,
  actorOn,
  connectOperator,
  hostOn,
  log,
  login,
  machine,
  record,
} from "./context.ts";
import { readServingSettings } from "./set-up.ts";

export type Application = { readonly session: Session; readonly operator: Session; readonly host: Host };

const Task = z.object({ id: z.string(), ms: z.int() });
const schemas = { input: Task, output: z.string() };
const POOL = definePool({ name: "pool", ...schemas });
const CLUSTER = defineCluster({
  urn: `${ENDPOINT}.v1`,
  revision: 1,
  commands: [
    { name: "write", class: "ephemeral", effect: "write", ...schemas },
    defineAction({ name: "action", ...schemas }),
    POOL,
  ],
});

/** Every call has another result, so that a stored result that was replaced can be told from the first. */
async function perform({ id, ms }: z.infer<typeof Task>, key: string, attempt = 1): Promise<string> {
  record({ type: "effect", id, key, attempt, pid: process.pid });
  await sleep(ms);
  return randomUUID();
}

export async function startApplication(): Promise<Application> {
  // A login gets permissions only for the commands that are registered by then.
  const host = await startHost();
  const [session, operator] = await Promise.all([openInbox(), connectOperator()]);
  const worker = await startWorker(
    session,
    { endpoint: ENDPOINT, pool: POOL, concurrency: 8, onTrouble: (error) => log("worker", error) },
    (task, { id, fencingToken }) => perform(task, id, fencingToken),
  );
  for (const [name, { closed }] of Object.entries({ session, operator, host, worker })) {
    void closed.then((error) => {
      log(`${name} closed`, error);
      process.exit(1);
    });
  }
  return { session, operator, host };
}

async function openInbox(): Promise<Session> {
  const session = await connect({ ...login(actorOn(machine)), role: ROLE, onEvent: (event) => log("session", event) });
  const receive = (item: InboxItem): void => {
    const isNotice = item.kind === "dm" && item.notice !== undefined;
    if (!isNotice) record({ type: "effect", id: item.text, key: item.id, attempt: item.deliveries, pid: process.pid });
  };
  // An error in the manual's loop ends this process, which the checker reports.
  const loop = async (): Promise<void> => {
    for await (const item of session.inbox()) receive(item);
  };
  if (machine === "a") session.onItem(receive);
  else void loop();
  // A replay of the channel's history would hide a post that was never delivered.
  await until("joined", async () => (await session.join(CHANNEL, { replay: false })).state === "joined durable");
  return session;
}

function startHost(): Promise<Host> {
  const serving = servingApplication({
    service: SERVICE,
    origin: readServingSettings(machine).origin,
    handle: ({ key, payload }) => perform({ id: payload.toString(), ms: 0 }, key),
  });
  const handlers = handlersOf(CLUSTER, {
    write: (task, { requestId }) => perform(task, requestId),
    action: (task, { goalId, attempt }) => perform(task, goalId, attempt),
  });
  return hostEndpoint(
    { ...login(hostOn(machine)), onEvent: (event) => log("host", event) },
    {
      endpoint: ENDPOINT,
      clusters: [CLUSTER, ...serving.clusters],
      handlers: { ...handlers, ...serving.handlers },
      onTrouble: (error) => log("host", error),
    },
  );
}
