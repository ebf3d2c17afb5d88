/** Recognises the metadata with which several frameworks, such as Pydantic AI, mark a model's thoughts. */
import type { Framework } from "./framework.ts";

export const markedThoughts: Framework = {
  isThought: ({ metadata }) => metadata?.["thought"] === true || metadata?.["type"] === "thinking",
};
