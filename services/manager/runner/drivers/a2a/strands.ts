/** Reads and answers the interrupts with which a Strands agent asks for input. Its server refuses a plain reply. */
import type { Message, Part } from "@a2a-js/sdk";
import { z } from "zod";
import { isObject } from "../../../../../shared/core/contract/json.ts";
import { partOf } from "./task-view.ts";

const Interrupts = z.object({ interrupts: z.array(z.object({ interruptId: z.string() })) });

/** Returns a part with the reply for each interrupt in the question. */
export function interruptResponses(question: Message | undefined, response: string): Part[] {
  const interrupts = (question?.parts ?? []).flatMap(
    ({ content }) => Interrupts.safeParse(content?.value).data?.interrupts ?? [],
  );
  return interrupts.map(({ interruptId }) =>
    partOf({ $case: "data", value: { interruptResponse: { interruptId, response } } }),
  );
}

export const isInterruptResponse = ({ content }: Part): boolean =>
  content?.$case === "data" && isObject(content.value) && "interruptResponse" in content.value;
