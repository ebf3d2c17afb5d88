/**
 * The steps that a program may use: the language's own, and those that a later feature adds as `cotal.NAME`.
 *
 * The engine treats every added step as an effect that may change something, and whose work can go on after the step
 * is cancelled. The host performs it, like any other effect.
 */
import type { Json } from "../../../core/contract/canonical.ts";
import type { EffectRequest, JsonRecord } from "../types.ts";
import {
  DESCRIPTOR_SIGNATURES,
  type Field,
  OWN_SIGNATURES,
  type Signature,
  checkpointSignature,
} from "./signatures.ts";

export type AddedStep = {
  readonly signature: Signature;
  /** Says why some options, each of which is valid, cannot be used together. */
  readonly conflictIn?: (input: JsonRecord) => string | undefined;
  /** For a step that returns a result, instead of failing, when its time is up. Only a simulation reads it. */
  readonly resultAfterTimeout?: Json;
};

/** How a simulation answers a feature's steps, and the `call` steps to its commands. */
export type SimulatedAnswers = {
  /** Returns a successful answer of the right shape, or undefined if the request is not the feature's. */
  readonly placeholder: (request: EffectRequest) => Json | undefined;
  /** Adds the fields that a script has left out of its answer to an added step. */
  readonly complete: (request: EffectRequest, answer: JsonRecord) => Json;
  /** Whether the request gets its placeholder even in a simulation that has not asked for placeholders. */
  readonly needsNoAnswer: (request: EffectRequest) => boolean;
};

export type AddedSteps = {
  readonly steps: Readonly<Record<string, AddedStep>>;
  /** Further options of `checkpoint`, for what the person is shown beside the prompt. */
  readonly checkpointAttachments: Readonly<Record<string, Field>>;
  readonly simulated: SimulatedAnswers;
};

const DESCRIPTORS = new Map(Object.entries(DESCRIPTOR_SIGNATURES));

const NOTHING_ADDED: AddedSteps = {
  steps: {},
  checkpointAttachments: {},
  simulated: { placeholder: () => undefined, complete: (_request, answer) => answer, needsNoAnswer: () => false },
};

export class StepTable {
  readonly added: ReadonlyMap<string, AddedStep>;
  readonly simulated: SimulatedAnswers;
  /** The signatures of all steps, by kind. */
  readonly signatures: ReadonlyMap<string, Signature>;
  /** The names that may follow `cotal.`. */
  readonly cotalMembers: readonly string[];

  constructor({ steps, checkpointAttachments, simulated }: AddedSteps = NOTHING_ADDED) {
    this.added = new Map(Object.entries(steps));
    this.simulated = simulated;
    this.signatures = new Map([
      ...Object.entries({ ...OWN_SIGNATURES, checkpoint: checkpointSignature(checkpointAttachments) }),
      ...[...this.added].map(([kind, { signature }]) => [kind, signature] as const),
    ]);
    const cotalSteps = ["call", "post", "despawn", ...this.added.keys(), "child", "signal", "receive"];
    this.cotalMembers = ["input", "output", ...cotalSteps, "continueAsNew", "defer", "request", "requester"];
  }

  isStep(name: string | undefined): boolean {
    return name !== undefined && this.signatures.has(name);
  }

  signatureOf(kind: string): Signature {
    const signature = this.signatures.get(kind);
    if (signature === undefined) throw new Error(`The workflow language has no step ${kind}`);
    return signature;
  }

  /** Returns the signature of a step, or of a function that describes an event or a channel. */
  findSignature(name: string): Signature | undefined {
    return this.signatures.get(name) ?? DESCRIPTORS.get(name);
  }

  /** Whether a step's work can go on after the step is cancelled. */
  mayOutlastCancel(kind: string): boolean {
    return kind === "call" || kind === "child" || this.added.has(kind);
  }
}

/** The language without any added step. */
export const OWN_STEPS = new StepTable();
