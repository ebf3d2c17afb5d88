/** `cotal limits`: shows or sets how much history (§8) and work a space retains, and its quotas. */
import { Argument, type Command } from "commander";
import type { z } from "zod";
import { replayWindowMs } from "../../../shared/messaging/contract/channel-config.ts";
import {
  type HistoryLimit,
  LimitStore,
  LimitsAnswer,
  LimitsPreviewAnswer,
} from "../../../shared/spaces/contract/provisioner-shapes.ts";
import { UsageError, argument, wholeNumber } from "../../core/exit.ts";
import { adminCredentials } from "../../identity/identity.ts";
import { withClient } from "../../core/connection/operator.ts";
import type { Output } from "../../core/output/output.ts";
import { type Invocation, handle } from "../../program.ts";
import { oneLine, plural, table } from "../../core/output/text.ts";
import { examples } from "../../core/output/help.ts";
import type { WorkLimits, WorkLimitsChange } from "../../../shared/spaces/contract/retention.ts";
import { changeWorkLimits } from "../work-limits.ts";

type SetOptions = { readonly age?: string; readonly count?: string; readonly dryRun?: boolean };

const WORK_STORES = ["work", "agents"];

export function registerLimits(program: Command): void {
  const limits = program
    .command("limits")
    .description("Show or set how much history and work the space retains, and its quotas.");
  handle(limits.command("show").description("Show the limits."), showLimits);
  const set = limits
    .command("set")
    .description("Set a limit. Lowering a history limit deletes messages immediately; preview that with --dry-run.")
    .addHelpText(
      "after",
      examples(
        "limits set chat --age 30d --dry-run",
        "limits set dm --count 500 --age none",
        "limits set work --age 30d",
        "limits set agents --count 20",
      ),
    )
    .addArgument(
      new Argument(
        "<store>",
        "channel history, direct messages, members' copies of channel messages, finished work, or agents",
      ).choices([...LimitStore.options, ...WORK_STORES]),
    )
    .option("--age <time>", "maximum age of a message or of finished work, such as 30d, or none")
    .option("--count <n>", "maximum messages per subject, or stored work or agents per owner, or none")
    .option("--dry-run", "show what would be deleted without changing anything");
  handle<SetOptions>(set, setLimit);
}

async function showLimits({ options, out, target: getTarget }: Invocation<object>): Promise<void> {
  const target = getTarget();
  await withClient(target, await adminCredentials(target, options, out), async (client) => {
    const history = await client.ask("limits-show", {}, LimitsAnswer);
    const work = await changeWorkLimits(client, {});
    out.item({ kind: "limits", ...history, work }, ...historyLines(history), "", ...workLines(work));
  });
}

type Change = { readonly maxAgeSeconds?: number | null; readonly maxPerSubject?: number | null };

function workChange(store: string, { maxAgeSeconds, maxPerSubject: count }: Change, dryRun = false): WorkLimitsChange {
  if (dryRun) throw new UsageError(`--dry-run is not available for ${store}`, { next: "omit it" });
  if (store === "work") {
    return {
      ...(maxAgeSeconds !== undefined && { retentionSeconds: maxAgeSeconds }),
      ...(count !== undefined && { workPerOwner: count }),
    };
  }
  if (maxAgeSeconds === undefined) return { agentsPerOwner: count ?? null };
  throw new UsageError("agents have no age limit", { next: "the age of work also applies to retired agents" });
}

const workLines = ({ retentionSeconds, workPerOwner, agentsPerOwner }: WorkLimits): string[] =>
  table([
    ["limit", "age", "count per owner"],
    row("work", { maxAgeSeconds: retentionSeconds, maxPerSubject: workPerOwner }),
    ["agents", "-", String(agentsPerOwner ?? "none")],
  ]);

async function setLimit({ options, out, target: getTarget }: Invocation<SetOptions>, store = ""): Promise<void> {
  const { age, count } = options;
  if (age === undefined && count === undefined) {
    throw new UsageError("no limit was specified", {
      next: "add --age TIME, --count N, or both; the value none removes a limit",
    });
  }
  const limit = {
    ...(age === undefined ? {} : { maxAgeSeconds: age === "none" ? null : argument(() => replayWindowMs(age)) / 1000 }),
    ...(count === undefined
      ? {}
      : { maxPerSubject: count === "none" ? null : wholeNumber("--count", 1, 1_000_000_000)(count) }),
  };
  const change = WORK_STORES.includes(store) ? workChange(store, limit, options.dryRun) : undefined;
  const target = getTarget();
  return withClient(target, await adminCredentials(target, options, out), async (client) => {
    if (change !== undefined) {
      const work = await changeWorkLimits(client, change);
      return out.item({ kind: "work-limits", work }, ...workLines(work));
    }
    const args = { store: LimitStore.parse(store), ...limit };
    if (options.dryRun !== true) return printLimits(out, await client.ask("limits-set", args, LimitsAnswer));
    printPreview(out, await client.ask("limits-preview", args, LimitsPreviewAnswer));
  });
}

const SUBJECT_HEADERS = { chat: "sender and channel", dm: "recipient and sender", delivery: "member" } as const;

function printPreview(out: Output, answer: LimitsPreviewAnswer): void {
  const { store, before, after, messages, subjects, most: largest, whole: isComplete } = answer;
  const rows = largest.map((subject) => [oneLine(subject.of), String(subject.messages), String(subject.kept)]);
  const omitted = subjects - largest.length;
  out.item(
    { kind: "limits-preview", store, before, after, messages, subjects, most: largest, whole: isComplete },
    `Changing ${store} from (${describeLimit(before)}) to (${describeLimit(after)}) would permanently delete ${isComplete ? "" : "at least "}${plural(messages, "message")} in ${plural(subjects, "subject")}.`,
    ...(rows.length === 0 ? [] : table([[SUBJECT_HEADERS[store], "deleted", "kept"], ...rows])),
    ...(omitted > 0 ? [`and ${omitted} more`] : []),
    "Dry run: nothing was changed.",
  );
}

const describeLimit = (limit: HistoryLimit): string => {
  const [, age, count] = row("", limit);
  return `age ${age}, count ${count}`;
};

function printLimits(out: Output, history: z.infer<typeof LimitsAnswer>): void {
  out.item({ kind: "limits", ...history }, ...historyLines(history));
}

const historyLines = ({ chat, dm, delivery }: z.infer<typeof LimitsAnswer>): string[] =>
  table([["history", "age", "count per subject"], row("chat", chat), row("dm", dm), row("delivery", delivery)]);

function row(name: string, { maxAgeSeconds, maxPerSubject }: HistoryLimit): string[] {
  return [
    name,
    maxAgeSeconds === null ? "none" : formatDuration(maxAgeSeconds),
    maxPerSubject === null ? "none" : String(maxPerSubject),
  ];
}

function formatDuration(seconds: number): string {
  for (const [unit, size] of [
    ["d", 86_400],
    ["h", 3600],
    ["m", 60],
  ] as const) {
    if (seconds >= size && seconds % size === 0) return `${seconds / size}${unit}`;
  }
  return `${seconds}s`;
}
