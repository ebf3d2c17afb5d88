/** One difference between a team file's application and the space, and how it is reported. */
import type { Output } from "../../../core/output/output.ts";
import { oneLine } from "../../../core/output/text.ts";

/** What a removal means for one run, request or agent. */
const OUTCOMES = {
  fails: "fails",
  cancelled: "is cancelled",
  moves: "starts again at another holder of its role",
  "no-holder": "has no holder left, so it fails, or waits until it expires",
  "loses-access": "loses its access, and ends",
  unreachable: "continues, but its A2A caller can no longer read or answer it",
} as const;

export type WorkItem = {
  readonly type: "run" | "request" | "agent";
  readonly id: string;
  /** A run's workflow. */
  readonly name?: string;
  readonly state?: string;
  readonly outcome: keyof typeof OUTCOMES;
};

/** `gaps` says what could not be checked. */
export type OpenWork = { readonly items: readonly WorkItem[]; readonly gaps: readonly string[] };

const MAX_PRINTED_ITEMS = 20;

export type Step = {
  readonly type: "actor" | "service" | "publication" | "schedule" | "retention";
  readonly name: string;
  /** `renew` gives an actor a new secret. `leave` is a `remove` that was not asked for. */
  readonly action: "create" | "update" | "renew" | "keep" | "remove" | "leave" | "skip";
  /** Says more, for people. */
  readonly detail?: string | undefined;
  /** It is safe to repeat. A step without a change can have one too, to restore a missing file. A publication's returns its address. */
  readonly apply?: () => Promise<void> | Promise<{ readonly url: string }>;
  /** For a removal. It is called just before `apply`, because earlier steps can take minutes. */
  readonly findOpenWork?: (() => Promise<OpenWork>) | undefined;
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
export function removal(
  type: Step["type"],
  name: string,
  prune: boolean,
  remove: () => Promise<void>,
  findOpenWork?: Step["findOpenWork"],
): Step {
  if (prune) return { type, name, action: "remove", apply: remove, findOpenWork };
  return { type, name, action: "leave", detail: "the team no longer uses it; add --prune to remove it" };
}

export async function runSteps(out: Output, steps: readonly Step[], applied: boolean): Promise<void> {
  for (const { type, name, action, detail, apply, findOpenWork } of steps) {
    const work = await findOpenWork?.();
    if (work !== undefined) warnOfOpenWork(out, `the ${type} ${name}`, work, applied);
    const url = applied ? (await apply?.())?.url : undefined;
    const [done, planned] = VERBS[action];
    const words = [applied ? done : planned, type, name, url && `at ${url}`, detail && `(${detail})`];
    const item = {
      kind: "team-resource",
      type,
      name,
      action,
      applied,
      detail,
      url,
      openWork: work?.items,
      unchecked: work?.gaps,
    };
    out.item(item, oneLine(words.filter(Boolean).join(" ")));
  }
}

function warnOfOpenWork(out: Output, removed: string, { items, gaps }: OpenWork, applied: boolean): void {
  for (const gap of gaps) {
    const message = `removing ${removed} may end open work: ${gap}`;
    out.notice({ kind: "warning", message }, `Warning: ${oneLine(message)}`);
  }
  if (items.length === 0) return;
  const lines = items.slice(0, MAX_PRINTED_ITEMS).map(({ type, id, name, state, outcome }) => {
    const facts = [name, state].filter(Boolean).join(", ");
    return oneLine([type, id, facts && `(${facts})`, OUTCOMES[outcome]].filter(Boolean).join(" "));
  });
  if (items.length > lines.length) lines.push(`and ${items.length - lines.length} more, which --json lists`);
  const heading = `removing ${removed} affects open work:`;
  const next = applied ? undefined : "to let it finish, apply the file without --prune until then";
  out.notice(
    { kind: "warning", message: `${heading} ${lines.join("; ")}`, next },
    [`Warning: ${heading}`, ...lines, ...(next === undefined ? [] : [`next: ${next}`])].join("\n  "),
  );
}
