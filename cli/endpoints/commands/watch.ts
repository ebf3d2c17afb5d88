/** `cotal watch`: prints an endpoint's events, or its records as they change. */
import type { Command } from "commander";
import { stopSignals } from "../../../launcher/processes/stop-signals.ts";
import { setLongTimeout } from "../../../shared/core/async/wait.ts";
import type { Session } from "../../../shared/sdk/session/types.ts";
import { type WatchOptions, watchEvents, watchRecords } from "../../../shared/endpoints/client/watch.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { endpointToken } from "../../../shared/endpoints/contract/wire/names.ts";
import { memberCredentials } from "../../identity/identity.ts";
import { withSession } from "../../core/connection/session.ts";
import { Exit, UsageError, argument, wholeNumber } from "../../core/exit.ts";
import { examples } from "../../core/output/help.ts";
import type { Item } from "../../core/output/output.ts";
import { oneLine } from "../../core/output/text.ts";
import { isoTimestamp } from "../../core/output/time.ts";
import { type Invocation, handle } from "../../program.ts";
import { parseTimeoutSeconds } from "../../messaging/commands/tail.ts";
import { assertWatchable } from "./watched-name.ts";

type Options = {
  readonly event?: string;
  readonly after?: number;
  readonly once?: boolean;
  readonly count?: number;
  readonly timeout?: number;
};
/** Yields each update in two forms: as structured data and as a line of text. */
type Lines = AsyncGenerator<readonly [Item, string]>;

export function registerWatch(program: Command): void {
  const command = program
    .command("watch <endpoint> [kind] [id]")
    .description(
      "Print an endpoint's events. With a kind, print its records of that kind and then each change. The kind svc lists its instances.",
    )
    .addHelpText(
      "after",
      examples("watch com.example.deploy", "watch com.example.deploy release web", "watch delivery svc --once"),
    )
    .option("--event <name>", "print only events with this name")
    .option(
      "--after <seq>",
      "start after this event (0 for all stored events)",
      wholeNumber("--after", 0, 999_999_999_999_999),
    )
    .option("--once", "print what is stored and exit")
    .option("--count <n>", "exit after this many updates", wholeNumber("--count", 1, 1_000_000_000))
    .option(
      "--timeout <s>",
      "exit after this many seconds, with code 4 if --count was not reached",
      parseTimeoutSeconds,
    );
  handle<Options>(command, watch);
}

async function watch(invocation: Invocation<Options>, endpoint = "", kind?: string, id?: string): Promise<Exit> {
  const { options, out } = invocation;
  const { event, once = false, after = once ? 0 : undefined } = options;
  argument(() => endpointToken(endpoint));
  if (kind !== undefined && (event !== undefined || options.after !== undefined)) {
    throw new UsageError("--event and --after do not apply to records", { next: "omit the kind to watch events" });
  }
  const target = invocation.target();
  const credentials = await memberCredentials(target, options, out);
  return withSession({ target, credentials, out, isLongRunning: false }, async (session) => {
    await assertWatchable(session, { endpoint, kind, event, follow: !once }, out);
    return print(invocation, (signal) =>
      kind === undefined
        ? eventLines(session, endpoint, { signal, follow: !once, event, after })
        : recordLines(session, endpoint, kind, { signal, follow: !once, id }),
    );
  });
}

async function print(
  { options: { count, timeout }, out }: Invocation<Options>,
  open: (signal: AbortSignal) => Lines,
): Promise<Exit> {
  const { stop, force } = stopSignals();
  force.addEventListener("abort", () => process.exit(Exit.Refused));
  const timedOut = new AbortController();
  if (timeout !== undefined) setLongTimeout(() => timedOut.abort(), timeout * 1000, { ref: false });
  let printed = 0;
  for await (const [item, text] of open(AbortSignal.any([stop, timedOut.signal]))) {
    await out.write(item, oneLine(text));
    printed += 1;
    if (printed === count) return Exit.Done;
  }
  if (count === undefined) return Exit.Done;
  if (!timedOut.signal.aborted) return stop.aborted ? Exit.Refused : Exit.Done;
  throw new CotalError(ErrorCode.DeadlineExceeded, `timed out after ${printed} of ${count} updates`, {
    next: "increase --timeout, or print what is stored with --once",
  });
}

async function* eventLines(...args: Parameters<typeof watchEvents>): Lines {
  for await (const event of watchEvents(...args)) {
    const at = isoTimestamp(event.at);
    const remarks = `${event.stale ? " (from a replaced process)" : ""}${event.gap ? " (earlier events may be missing)" : ""}`;
    yield [
      { kind: "event", ...event, at },
      `${event.seq} ${at} ${event.event} ${JSON.stringify(event.data)}${remarks}`,
    ];
  }
}

async function* recordLines(
  session: Session,
  endpoint: string,
  kind: string,
  options: WatchOptions & { readonly id: string | undefined },
): Lines {
  for await (const { id, record } of watchRecords(session, endpoint, kind, options)) {
    const item = { kind: "record", endpoint, recordKind: kind, id, deleted: record === undefined, ...record };
    if (record === undefined) {
      yield [item, `${id} deleted`];
      continue;
    }
    const remark = record.observedSpecRevision === record.specRevision ? "" : " (of an earlier spec)";
    const status = record.statusRevision === 0 ? "" : ` status ${JSON.stringify(record.status)}${remark}`;
    yield [item, `${id} spec ${JSON.stringify(record.spec)}${status}`];
  }
}
