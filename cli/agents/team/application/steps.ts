/** One difference between a team file's application and the space, and how it is reported. */
import type { Output } from "../../../core/output/output.ts";
import { oneLine } from "../../../core/output/text.ts";

export type Step = {
  readonly type: "actor" | "service" | "publication" | "schedule";
  readonly name: string;
  /** `renew` gives an actor a new secret. `leave` is a `remove` that was not asked for. */
  readonly action: "create" | "update" | "renew" | "keep" | "remove" | "leave" | "skip";
  /** Says more, for people. */
  readonly detail?: string | undefined;
  /** It is safe to repeat. A step without a change can have one too, to restore a missing file. A publication's returns its address. */
  readonly apply?: () => Promise<void> | Promise<{ readonly url: string }>;
};

const VERBS: Readonly<Record<Step["action"], readonly [done: string, planned: string]>> = {
  create: ["Created", "Would create"],
  update: ["Updated", "Would update"],
  renew: ["Issued a new secret to", "Would issue a new secret to"],
  keep: ["Unchanged:", "Would keep"],
  remove: ["Removed", "Would remove"],
  leave: ["Kept", "Would keep"],
  skip: ["Skipped", "Would skip"],
};

/** For something that the team created, and that its file no longer has. */
export function removal(type: Step["type"], name: string, prune: boolean, remove: () => Promise<void>): Step {
  if (prune) return { type, name, action: "remove", apply: remove };
  return { type, name, action: "leave", detail: "the file no longer has it; add --prune to remove it" };
}

export async function runSteps(out: Output, steps: readonly Step[], applied: boolean): Promise<void> {
  for (const { type, name, action, detail, apply } of steps) {
    const url = applied ? (await apply?.())?.url : undefined;
    const [done, planned] = VERBS[action];
    const words = [applied ? done : planned, type, name, url && `at ${url}`, detail && `(${detail})`];
    const item = { kind: "team-resource", type, name, action, applied, detail, url };
    out.item(item, oneLine(words.filter(Boolean).join(" ")));
  }
}
