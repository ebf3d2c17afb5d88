/** Sends tracked requests to a role at a fixed rate, and never repeats one. */
import type { Session } from "../../../shared/sdk/index.ts";
import { until } from "../../support/until.ts";

const SEND_EVERY_MS = 500;
const PATIENCE_MS = 180_000;

/** The role's holder must answer each request with its text. Requests go out whether or not earlier ones have been answered. */
export function startSteadyRequests(caller: Session, role: string) {
  const sending: Promise<void>[] = [];
  const faults: string[] = [];
  let answered = 0;
  let slowestMs = 0;

  async function send(text: string): Promise<void> {
    const sentAt = new Date();
    try {
      const result = await (await caller.request({ role }, text)).result();
      if (result.state !== "answered" || result.text !== text) throw new Error(JSON.stringify(result));
      answered += 1;
      slowestMs = Math.max(slowestMs, Date.now() - sentAt.getTime());
    } catch (thrown) {
      faults.push(`${text} of ${sentAt.toISOString()}: ${String(thrown)}`);
    }
  }

  const timer = setInterval(() => sending.push(send(`request ${sending.length}`)), SEND_EVERY_MS);
  return {
    waitForAnswers: (count: number) => {
      const goal = answered + count;
      return until(`${count} more requests are answered`, () => answered >= goal || faults.join(), PATIENCE_MS);
    },
    cancel: () => clearInterval(timer),
    /** Stops sending, and waits until every request has ended. */
    settle: async () => {
      clearInterval(timer);
      await until("every request has ended", () => answered + faults.length === sending.length, PATIENCE_MS);
      return { sent: sending.length, answered, faults, slowestMs };
    },
  };
}
