/** Reports the work that an ACP agent does between turns. ACP does not say when it ends, so a pause is taken as its end. */
import type { SessionUpdate } from "@agentclientprotocol/sdk";
import type { BackgroundListener } from "../driver.ts";

const ACTIVITY: readonly string[] = ["agent_message_chunk", "agent_thought_chunk", "tool_call"];

export class BackgroundWork {
  readonly #quietMs: number;
  readonly #takeText: () => string;
  #listener: BackgroundListener | undefined;
  #quietTimer: NodeJS.Timeout | undefined;

  /** `takeText` returns what the agent has written meanwhile. */
  constructor(quietMs: number, takeText: () => string) {
    this.#quietMs = quietMs;
    this.#takeText = takeText;
  }

  get isRunning(): boolean {
    return this.#quietTimer !== undefined;
  }

  reportTo(listener: BackgroundListener): void {
    this.#listener = listener;
  }

  /** Call it for each update that arrives while no prompt is running. */
  notice(update: SessionUpdate): void {
    if (!ACTIVITY.includes(update.sessionUpdate)) return;
    clearTimeout(this.#quietTimer);
    this.#quietTimer = setTimeout(() => this.#end(), this.#quietMs);
    this.#listener?.busy(true);
  }

  #end(): void {
    this.#quietTimer = undefined;
    const text = this.#takeText();
    if (text !== "") this.#listener?.text(text);
    this.#listener?.busy(false);
  }
}
