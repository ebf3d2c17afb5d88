/** `cotal limits`: shows or sets how much history a space retains (§8). */
import { Argument, type Command } from "commander";
import type { z } from "zod";
import { ProvisionerCommand } from "../../shared/grants/commands.ts";
import { replayWindowMs } from "../../shared/protocol/chat/channel-config.ts";
import {
  type HistoryLimit,
  LimitStore,
  LimitsAnswer,
  LimitsPreviewAnswer,
} from "../../shared/protocol/api/provisioner-shapes.ts";
import { UsageError, argument, wholeNumber } from "../exit.ts";
import { adminCredentials } from "../auth/identity.ts";
import { withClient } from "../connection/operator.ts";
import type { Output } from "../output/output.ts";
import { type Invocation, handle } from "../program.ts";
import { oneLine, plural, table } from "../output/text.ts";
import { examples } from "../output/help.ts";

type SetOptions = { readonly age?: string; readonly count?: string; readonly dryRun?: boolean };

export function registerLimits(program: Command): void {
  const limits = program.command("limits").description("Show or set how much history the space retains.");
  handle(limits.command("show").description("Show the history limits."), showLimits);
  const set = limits
    .command("set")
    .description("Set a history limit. Lowering one deletes messages immediately; preview that with --dry-run.")
    .addHelpText("after", examples("limits set chat --age 30d --dry-run", "limits set dm --count 500 --age none"))
    .addArgument(
      new Argument("<store>", "channel history, direct messages, or members' copies of channel messages").choices(
        LimitStore.options,
      ),
    )
    .option("--age <time>", "maximum message age, such as 30d, or none")
    .option("--count <n>", "maximum messages per subject, or none")
    .option("--dry-run", "show what would be deleted without changing anything");
  handle<SetOptions>(set, setLimit);
}

async function showLimits({ options, out, target: getTarget }: Invocation<object>): Promise<void> {
  const target = getTarget();
  const answer = await withClient(target, await adminCredentials(target, options, out), (client) =>
    client.ask(ProvisionerCommand.LimitsShow, {}, LimitsAnswer),
  );
  printLimits(out, answer);
}

async function setLimit({ options, out, target: getTarget }: Invocation<SetOptions>, store = ""): Promise<void> {
  const { age, count } = options;
  if (age === undefined && count === undefined) {
    throw new UsageError("no limit was specified", {
      next: "add --age TIME, --count N, or both; the value none removes a limit",
    });
  }
  const args = {
    store: LimitStore.parse(store),
    ...(age === undefined ? {} : { maxAgeSeconds: age === "none" ? null : argument(() => replayWindowMs(age)) / 1000 }),
    ...(count === undefined
      ? {}
      : { maxPerSubject: count === "none" ? null : wholeNumber("--count", 1, 1_000_000_000)(count) }),
  };
  const target = getTarget();
  return withClient(target, await adminCredentials(target, options, out), async (client) => {
    if (options.dryRun !== true)
      return printLimits(out, await client.ask(ProvisionerCommand.LimitsSet, args, LimitsAnswer));
    printPreview(out, await client.ask(ProvisionerCommand.LimitsPreview, args, LimitsPreviewAnswer));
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

function printLimits(out: Output, { chat, dm, delivery }: z.infer<typeof LimitsAnswer>): void {
  out.item(
    { kind: "limits", chat, dm, delivery },
    ...table([["history", "age", "count per subject"], row("chat", chat), row("dm", dm), row("delivery", delivery)]),
  );
}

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
