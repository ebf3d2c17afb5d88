/**
 * Chooses the conversation for each prompt, so that a conversation that no longer works does not fail every message.
 *
 * One that has ended is reopened. If one is full, or has failed twice in a row, the prompt is tried in a new one. The
 * new one is kept only if it works, because otherwise the fault lay with the prompt or the agent.
 */
import type { RunnerContext } from "../../context.ts";
import { recentHistory } from "../../resume.ts";
import type { Conversations } from "./conversation.ts";
import type { PromptResult } from "../driver.ts";
import type { Explained } from "../vendors.ts";

export type Attempt = PromptResult & Pick<Explained, "conversation">;
/** Prompts one conversation. Never rejects. */
export type Send = (sessionId: string, text: string) => Promise<Attempt>;

type Agent = Pick<Conversations, "close"> & {
  readonly thread: string | undefined;
  /** Returns the session id for the first prompt. */
  readonly first: () => Promise<string>;
  readonly open: (sessionId?: string) => Promise<string>;
  /** Stores the session id, for after a restart. */
  readonly remember: (sessionId: string) => void;
  readonly send: Send;
  readonly explain: (error: unknown) => Promise<Explained>;
};

const MAX_ERRORS_IN_A_ROW = 2;

export function recovering(context: RunnerContext, agent: Agent): (text: string) => Promise<PromptResult> {
  const { transcript, status } = context;
  let sessionId: string | undefined;
  let hasEnded = false;
  let errors = 0;

  const inCurrent = async (text: string): Promise<Attempt> => {
    sessionId ??= await agent.first();
    if (hasEnded) {
      await agent.close(sessionId);
      sessionId = await agent.open(sessionId);
    }
    agent.remember(sessionId);
    const result = await agent.send(sessionId, text);
    hasEnded = result.conversation === "ended";
    return result;
  };
  const inNew = async (why: string, text: string): Promise<Attempt> => {
    errors = 0;
    transcript.add("runner", `Trying a new conversation, because the old one ${why}`);
    const trial = await agent.open();
    const result = await agent.send(trial, text);
    const works = result.ended === "normally" && result.stoppedEarly === undefined;
    if (sessionId !== undefined && trial !== sessionId) await agent.close(works ? sessionId : trial);
    if (works) {
      [sessionId, hasEnded] = [trial, false];
      agent.remember(trial);
      status.warn("conversation", `it started a new conversation, because the old one ${why}`);
    }
    return result;
  };
  const attempt = async (text: string): Promise<Attempt> => {
    // Something in the old conversation may be what fails, so the new one is not shown any of it.
    if (errors >= MAX_ERRORS_IN_A_ROW) return inNew("kept failing", text);
    const result = await inCurrent(text);
    if (result.conversation === "full") {
      const retried = await inNew("was too long for the model", recentHistory(context, agent.thread) + text);
      const tokens = retried.tokens === undefined ? result.tokens : retried.tokens + (result.tokens ?? 0);
      if (retried.conversation !== "full") return { ...retried, tokens };
      return {
        ended: "normally",
        tokens,
        text: "",
        stoppedEarly: "the model reached its token limit, even in a new conversation",
      };
    }
    if (result.ended === "normally") errors = 0;
    else if (result.outage === undefined) errors += 1;
    return result;
  };
  return (text) =>
    attempt(text).catch(async (error: unknown) => ({ ended: "with-error", ...(await agent.explain(error)) }));
}
