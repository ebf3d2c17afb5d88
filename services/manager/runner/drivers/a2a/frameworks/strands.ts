/** Reads and answers the interrupts with which a Strands agent asks for input. Its server refuses a plain reply. */
import { z } from "zod";
import { isObject } from "../../../../../../shared/core/contract/json.ts";
import { dataIn, dataPart } from "../wire/parts.ts";
import type { Framework, Interruption, WaitingTask } from "./framework.ts";

const Interrupts = z.object({ interrupts: z.array(z.object({ interruptId: z.string() })) });

export const strands: Framework = {
  interruptionOf,
  isDecision: (part) => dataIn([part]).some((data) => isObject(data) && "interruptResponse" in data),
};

function interruptionOf({ message }: WaitingTask): Interruption | undefined {
  const interrupts = dataIn(message?.parts).flatMap((data) => Interrupts.safeParse(data).data?.interrupts ?? []);
  if (interrupts.length === 0) return undefined;
  return {
    kind: "question",
    mayBeApproval: true,
    reply: (response) =>
      interrupts.map(({ interruptId }) => dataPart({ interruptResponse: { interruptId, response } })),
  };
}
