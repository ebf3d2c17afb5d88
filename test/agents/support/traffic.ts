/** Clients that keep asking a role, in threads of several requests, and never repeat a call. */
import { onTestFinished } from "vitest";
import type { RequestStatus, Session } from "../../../shared/sdk/index.ts";
import { type ManagedSpace, credentialsOf } from "../../support/spaces/managed-space.ts";
import { until } from "../../support/until.ts";

const CLIENTS = 3;
/** A holder may answer `question` with a question, and may take some time for `slow`. */
const THREAD = ["question", "order 17", "slow 200", "thanks"];

export async function startTraffic(space: ManagedSpace, role: string, texts: readonly string[] = THREAD) {
  const problems: unknown[] = [];
  const answeredBy: (string | undefined)[] = [];
  let isStopped = false;

  const converse = async (session: Session, thread: string): Promise<void> => {
    let previous: RequestStatus | undefined;
    for (const text of texts) {
      const result = await (await session.request({ role }, text, { thread, timeoutMs: 120_000 })).result();
      const hasMoved = previous !== undefined && previous.agent !== result.agent;
      const isAnswered = result.state === "answered" || result.state === "needs-input";
      if (!isAnswered || result.conversationLost !== hasMoved) problems.push({ text, result, previous });
      answeredBy.push(result.agent);
      previous = result;
    }
  };
  const runClient = async (session: Session): Promise<void> => {
    for (let thread = 0; !isStopped; thread += 1) await converse(session, `${role}-${thread}`);
  };
  const sessions = await Promise.all(
    Array.from({ length: CLIENTS }, (_, index) =>
      space.openSession(credentialsOf(space.state, `client-${index}`, "app")),
    ),
  );
  const clients = sessions.map((session) => runClient(session).catch((error: unknown) => problems.push(error)));
  onTestFinished(async () => {
    isStopped = true;
    await Promise.all(sessions.map((session) => session.close()));
  });
  return {
    /** Waits for a further answer from this agent. */
    untilAnsweredBy: (agent: string) => {
      const from = answeredBy.length;
      return until(`${agent} has answered`, () => answeredBy.includes(agent, from) || JSON.stringify(problems), 90_000);
    },
    /** Finishes the open threads. Returns the errors, the failed requests, and those with a wrong `conversationLost`. */
    stop: async () => {
      isStopped = true;
      await Promise.all(clients);
      return problems;
    },
  };
}
