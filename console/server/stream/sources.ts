/**
 * How the server learns that a topic has changed, with the user's own session. Messages, presence and the connection
 * have events. The other topics have none that a user may receive, so they are polled, by cursor where there is one.
 */
import { agentsOf } from "../../../shared/sdk/agents/index.ts";
import { refOf } from "../../../shared/agents/client/agents.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { ErrorCode, badRequest } from "../../../shared/core/contract/errors.ts";
import { approvalsOf } from "../../../shared/sdk/index.ts";
import { AFTER_ALL_REQUESTS } from "../../../shared/requests/contract/own-state.ts";
import { runsOf } from "../../../shared/workflows/client/index.ts";
import { changesCursor } from "../../../shared/workflows/contract/changes.ts";
import { AGENTS } from "../api/agents.ts";
import { CONVERSATIONS } from "../api/conversations.ts";
import { DAEMON_STATES } from "../api/daemons.ts";
import { DOCTOR_PROBLEMS } from "../api/doctor-problems.ts";
import { HEALTH } from "../api/health.ts";
import { OWN_STATE } from "../api/own-state.ts";
import { OUTCOMES } from "../application.ts";
import { REQUEST_ADMIN } from "../api/request-admin.ts";
import { REQUEST_PROBLEMS } from "../api/request-problems.ts";
import { readErasureMark } from "../erasures.ts";
import type { SourceContext } from "./context.ts";
import { directSource } from "./direct.ts";
import { channelSource, postsSource } from "./posts.ts";
import { requestSource } from "./request.ts";
import type { Topic } from "./topics.ts";
import type { Source } from "./watcher.ts";
import { knownNames, loadNames } from "../../../shared/messaging/client/presence/people.ts";

type KindOf<T> = T extends `${infer Kind}:${string}` ? Kind : T;
/** `argument` is the part of the topic after the first colon. It is validated by the commands that receive it. */
type SourceFactory = (context: SourceContext, argument: string) => Source;

const polled = (everyMs: Source["everyMs"], read: () => Promise<unknown>): Source => ({
  everyMs,
  read: async () => ({ version: await read() }),
});

const SOURCES: Readonly<Record<KindOf<Topic>, SourceFactory>> = {
  channel: channelSource,
  posts: postsSource,
  peers: peersSource,
  // A login checks all of its topics when its connection changes.
  connection: ({ login }) => ({ everyMs: Infinity, read: () => ({ version: login.isConnected() }) }),
  // A local space has no names, and is not polled for them.
  people: ({ login: { session } }) =>
    polled(15_000, async () => Object.keys(knownNames(session)).length > 0 && loadNames(session)),
  direct: directSource,
  delivery: deliverySource,
  erasures: ({ login }) => polled(2000, () => readErasureMark(login.session)),
  request: requestSource,
  "own-requests": ownRequestsSource,
  // A page that adds a mark causes a reading, so this poll is only for another sign-in's.
  "read-marks": ({ login }) => polled(15_000, () => OWN_STATE.readMarks(login, {})),
  // A request that changes becomes the first of the list.
  "all-requests": ({ login }) =>
    polled(2000, async () => (await REQUEST_ADMIN.requestList(login, { limit: 1 })).requests),
  "request-tree": requestTreeSource,
  "request-problems": ({ login }) => polled(5000, () => REQUEST_PROBLEMS.requestProblems(login, {})),
  runs: runsSource,
  run: runSource,
  progress: progressSource,
  approvals: ({ login }) => polled(1000, () => approvalsOf(login.session).list()),
  agents: agentsSource,
  log: ({ login }, address) => polled(500, async () => AGENTS.transcript(login, { agent: refOf(address), limit: 1 })),
  channels: ({ login }) => polled(5000, () => login.session.channels()),
  personas: ({ login }) => polled(5000, () => agentsOf(login.session).personas()),
  schedules: ({ login }) => polled(5000, () => runsOf(login.session).schedules()),
  daemons: ({ login }) => polled(5000, () => DAEMON_STATES.daemons(login, {})),
  "daemon-problems": ({ login }) => polled(5000, () => DAEMON_STATES.daemonProblems(login, {})),
  "doctor-problems": ({ login }) => polled(5000, () => DOCTOR_PROBLEMS.doctorProblems(login, {})),
  health: ({ login }) => ({ ...polled(15_000, () => HEALTH.doctor(login, {})), gapMs: 5000 }),
};

/** Throws `bad-request` for an unknown kind of topic. */
export function sourceFactoryOf(topic: string): (context: SourceContext) => Source {
  const [kind = "", ...rest] = topic.split(":");
  if (!Object.hasOwn(SOURCES, kind)) throw badRequest("unknown topic", "reload the page");
  return (context) => SOURCES[kind as KindOf<Topic>](context, rest.join(":"));
}

function peersSource({ login, onEvent, signal }: SourceContext): Source {
  let version = 0;
  const watch = login.session.watchRoster(() => {
    version += 1;
    onEvent();
  });
  signal.addEventListener("abort", watch.stop);
  return { everyMs: Infinity, read: () => ({ version }) };
}

/** An admin can open the agents of other owners, so those are included if the user may list them. */
function agentsSource({ login }: SourceContext): Source {
  const agents = agentsOf(login.session);
  let mayListAll = true;
  return polled(1000, async () => {
    try {
      if (mayListAll) return await agents.list({ ended: true, allOwners: true });
    } catch (thrown) {
      if (!isCode(thrown, ErrorCode.PermissionDenied)) throw thrown;
      mayListAll = false;
    }
    return agents.list({ ended: true });
  });
}

function deliverySource({ login }: SourceContext, argument: string): Source {
  const [kind, seq, ...id] = argument.split(":");
  const message = { kind: kind as "chat" | "dm", seq: Number(seq), id: id.join(":") };
  const startedAt = performance.now();
  return polled(
    () => (performance.now() - startedAt < 60_000 ? 1500 : 15_000),
    () => CONVERSATIONS.delivery(login, message),
  );
}

function requestTreeSource({ login }: SourceContext, id: string): Source {
  let hasEnded = false;
  return polled(
    () => (hasEnded ? 10_000 : 1000),
    async () => {
      const tree = await REQUEST_ADMIN.requestTree(login, { id });
      hasEnded = tree.nodes.every(({ endedAt }) => endedAt !== undefined);
      return tree;
    },
  );
}

function ownRequestsSource({ login }: SourceContext): Source {
  let cursor: number | undefined;
  let version = 0;
  return polled(1000, async () => {
    if (cursor !== undefined) {
      const page = await OWN_STATE.ownRequests(login, { cursor, limit: 1 });
      ({ cursor } = page);
      if (page.requests.length === 0) return version;
      version += 1;
    }
    ({ cursor } = await OWN_STATE.ownRequests(login, { cursor: AFTER_ALL_REQUESTS }));
    return version;
  });
}

function runsSource({ login }: SourceContext): Source {
  const runs = runsOf(login.session);
  let cursor: string | undefined;
  let version = 0;
  return polled(1000, async () => {
    if (cursor !== undefined) {
      const page = await runs.list({ cursor, limit: 1 });
      ({ cursor } = page);
      if (page.runs.length === 0) return version;
      version += 1;
    }
    // No run matches this filter, so one request moves the cursor past all changes.
    ({ cursor } = await runs.list({ cursor: cursor ?? changesCursor(0), createdAfter: Number.MAX_SAFE_INTEGER }));
    return version;
  });
}

function progressSource({ login }: SourceContext, runId: string): Source {
  let hasEnded = false;
  return polled(
    () => (hasEnded ? 10_000 : 700),
    async () => {
      const progress = await OUTCOMES.progress(login, runId);
      ({ hasEnded } = progress);
      return progress;
    },
  );
}

function runSource({ login }: SourceContext, runId: string): Source {
  const runs = runsOf(login.session);
  let position = 0;
  let hasEnded = false;
  return polled(
    () => (hasEnded ? 10_000 : 500),
    async () => {
      const [run, steps] = await Promise.all([
        runs.get(runId),
        runs.steps(runId, { changedAfter: position, limit: 1 }),
      ]);
      ({ position } = steps);
      hasEnded = run.endedAt !== undefined && !run.stopping;
      // The time spent changes at every read, so only its minutes count.
      const limits = run.budget?.limits.map((limit) =>
        limit.measure === "timeMs" ? { ...limit, spent: Math.floor(limit.spent / 60_000) } : limit,
      );
      return [{ ...run, budget: { ...run.budget, limits } }, position];
    },
  );
}
