/**
 * Adds a message to a running prompt, through the extension `_session/steering` of Claude Code's and Codex's adapters.
 *
 * `injected` means only that the program has queued the message: Codex drops it if its turn ends first. So the message
 * counts as handled only if the agent went on afterwards, and that same prompt ended normally.
 */
import type { ClientContext } from "@agentclientprotocol/sdk";
import type { ModelStop } from "../../../../../shared/agents/programs/presets/model-stops.ts";
import type { Transcript } from "../../transcript.ts";
import type { TurnUpdates } from "./updates.ts";
import type { Steered } from "../driver.ts";
import { explainError } from "../vendors.ts";
import { at } from "../../../../../shared/agents/programs/presets/preset.ts";

export type Prompted = {
  readonly sessionId: string;
  readonly updates: TurnUpdates;
  /** False once the prompt has ended. */
  isPrompted: boolean;
  /** Set if it ended without an error or an early stop. */
  isComplete?: boolean;
  /** Why the model's latest response has ended, if the program reports that apart from its own stop reason. */
  modelStop?: ModelStop;
  /** Set if the program started a turn of its own for a steering message. */
  hasStrayTurn?: boolean;
};

/** Never rejects. `cancel` ends whatever the program is doing in that conversation. */
export async function steerPrompt(
  agent: ClientContext,
  prompted: Prompted,
  text: string,
  { transcript, cancel }: { readonly transcript: Transcript; readonly cancel: () => void },
): Promise<Steered> {
  const params = {
    sessionId: prompted.sessionId,
    prompt: [{ type: "text", text }],
    // Otherwise a program whose turn has just ended starts another, and reports neither its end nor its errors.
    _meta: { steering: { idleBehavior: "promptRequired" } },
  };
  const outcome = await agent.request("_session/steering", params).then(
    (response: unknown) => at(response, "outcome"),
    (error: unknown) => `error: ${explainError(error).message}`,
  );
  if (outcome === "injected") {
    const { outputs } = prompted.updates.activity();
    return { wasHandled: () => prompted.isComplete === true && prompted.updates.activity().outputs > outputs };
  }
  if (outcome === "promptRequired") return "refused";
  transcript.add("runner", `Cannot add a message to the turn (${String(outcome)}); it gets a turn of its own`);
  if (outcome !== "startedNewTurn") return "refused";
  // Until the prompt has ended, a cancellation could hit it instead.
  if (prompted.isPrompted) prompted.hasStrayTurn = true;
  else cancel();
  return "cut-short";
}
