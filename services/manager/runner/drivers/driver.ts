/** What the turn scheduler needs from an ACP or terminal agent. */
import type { PresenceCondition } from "../../../../shared/protocol/chat/presence.ts";

export type ConditionCode = PresenceCondition["code"];

export type PromptResult = { readonly tokens?: number | undefined } & (
  | { readonly ended: "normally"; readonly text: string }
  /** `outage` is set if the model's provider is at fault, not the prompt. */
  | { readonly ended: "with-error"; readonly message: string; readonly outage?: ConditionCode | undefined }
);

export type Driver = {
  /** Runs one turn. Never rejects. */
  readonly prompt: (text: string) => Promise<PromptResult>;
  /** Asks the agent to end its turn early. */
  readonly cancel: () => void;
};
