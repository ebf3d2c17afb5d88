/** Combines the adaptations that apply to one server. */
import type { AgentCard, Message, Part } from "@a2a-js/sdk";
import { adk } from "./adk.ts";
import { agno } from "./agno.ts";
import type { Framework } from "./framework.ts";
import { langGraph } from "./langgraph.ts";
import { markedThoughts } from "./marked-thoughts.ts";
import { mastra } from "./mastra.ts";
import { strands } from "./strands.ts";

const FRAMEWORKS: readonly Framework[] = [adk, agno, langGraph, markedThoughts, mastra, strands];

export type Dialect = Required<Omit<Framework, "recognizes" | "isThought">> & {
  /** The parts that the sender may see. */
  readonly publicParts: (parts: readonly Part[]) => Part[];
  readonly publicPartsOf: (message: Message | undefined) => Part[];
};

export function dialectOf(card: AgentCard): Dialect {
  const all = FRAMEWORKS.filter(({ recognizes }) => recognizes?.(card) ?? true);
  const isToolTraffic = (part: Part): boolean => all.some((each) => each.isToolTraffic?.(part));
  const isPrivate: Dialect["isPrivate"] = (container) => all.some((each) => each.isPrivate?.(container));
  const publicParts = (parts: readonly Part[]): Part[] =>
    parts.filter((part) => !isToolTraffic(part) && !all.some((each) => each.isThought?.(part)));
  return {
    isStreamOnly: all.some((each) => each.isStreamOnly),
    hasCumulativeStatuses: all.some((each) => each.hasCumulativeStatuses),
    route: (send) => all.reduce((routed, each) => each.route?.(routed) ?? routed, send),
    correctEvent: (event) => all.reduce((corrected, each) => each.correctEvent?.(corrected) ?? corrected, event),
    correctStoredTask: async (task, server) => {
      let corrected = task;
      for (const each of all) corrected = (await each.correctStoredTask?.(corrected, server)) ?? corrected;
      return corrected;
    },
    checkFinalTask: async (task, server) => {
      for (const each of all) await each.checkFinalTask?.(task, server);
    },
    interruptionOf: (task) => all.map((each) => each.interruptionOf?.(task)).find(Boolean),
    isDecision: (part) => all.some((each) => each.isDecision?.(part)),
    isToolTraffic,
    isPrivate,
    publicParts,
    publicPartsOf: (message) => (message === undefined || isPrivate(message) ? [] : publicParts(message.parts)),
  };
}
