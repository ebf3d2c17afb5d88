/** What the application adds to triggers. It knows the repositories of the space's managers, and can ask their forges. */
import type { Target } from "../../core/connection/target.ts";
import type { ClientProcess } from "../process.ts";
import type { Answer, Delivery, Received } from "./delivery.ts";
import type { ForgeEvent } from "./issue.ts";
import type { Trigger, TriggerRepository } from "./store.ts";

export type CatchUpDependencies = {
  readonly start: (trigger: Trigger, delivery: Delivery) => Promise<Answer>;
  /** Reports a run that no webhook has started. */
  readonly onStarted: (
    trigger: Trigger,
    event: { readonly label: string; readonly issue: { readonly url?: string | undefined } },
    answer: Answer,
  ) => void;
};

/** Starts runs from the labels in a forge's own history. */
export type LabelCatchUp = {
  readonly run: () => Promise<void>;
  /** Call it after a delivery has failed, because the sender will not repeat it. */
  readonly checkSoon: () => void;
  /** Returns `undefined` if the event itself says enough. */
  readonly answer: (trigger: Trigger, event: ForgeEvent, received: Received) => Promise<Answer | undefined>;
};

export type TriggerHooks = {
  /** Returns this version's program for a trigger that runs one of the application's workflows. */
  readonly currentProgram: (trigger: Trigger) => string | undefined;
  readonly servedRepositories: (target: Target, trigger: Trigger) => Promise<TriggerRepository[]>;
  readonly catchUp: (target: Target, host: ClientProcess, dependencies: CatchUpDependencies) => LabelCatchUp;
};
