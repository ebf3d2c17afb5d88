/** An agent's transcript, in which each prompt from a workflow links to its step. */
import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { AgentInfo } from "../../../shared/sdk/agents/index.ts";
import type { LogEntry } from "../../../shared/agents/contract/manager-shapes.ts";
import { type Result, call } from "../data/api.ts";
import { useLive } from "../data/live.ts";
import { pathOf, useParam } from "../data/router.ts";
import { stepPath } from "../runs/links.ts";
import type { Row } from "../runs/steps.ts";
import { Empty, Loaded } from "../ui/elements.tsx";
import { Feed } from "../ui/feed.tsx";
import { clock } from "../ui/format.ts";
import { Markdown } from "../ui/markdown.tsx";
import { runOfEntry, stepOfEntry } from "./turns.ts";

const PAGE = 500;

type Log = Result<"transcript"> & { readonly hasMore: boolean };
/** `turns` are this agent's steps in the run `runId`, once they have loaded. */
type Props = { agent: AgentInfo; runId: string | undefined; turns: readonly Row[] | undefined };

export function Transcript({ agent, runId, turns }: Props): VNode {
  const [wanted] = useParam("step");
  const [showsAll, setShowsAll] = useState(wanted !== "");
  const load = async (previous?: Log): Promise<Log> => {
    const after = previous?.entries.at(-1)?.seq ?? (showsAll ? 0 : undefined);
    const page = await call("transcript", { agent, limit: PAGE, after });
    if (previous?.hasMore === false && page.entries.length === 0) return previous;
    const entries = [...(previous?.entries ?? []), ...page.entries].slice(showsAll ? 0 : -PAGE);
    return { ...page, entries, hasMore: page.truncated || page.entries.length === PAGE };
  };
  const live = useLive(String(showsAll), load, [`log:${agent.owner}.${agent.name}`], {
    hasMore: ({ hasMore }) => hasMore,
  });
  const stepOf = (entry: LogEntry): Row | undefined =>
    runOfEntry(entry) === runId && runId !== undefined ? stepOfEntry(entry, turns ?? []) : undefined;
  const isComplete = live.data?.hasMore === false && turns !== undefined;
  const target = wanted === "" ? undefined : live.data?.entries.find((entry) => stepOf(entry)?.key === wanted);
  useEffect(() => {
    if (isComplete) document.querySelector(".entry[aria-current]")?.scrollIntoView();
  }, [target?.seq, isComplete]);
  return (
    <Loaded live={live} needs="approve">
      {({ entries }) => (
        <>
          {wanted !== "" && isComplete && target === undefined && (
            <p class="notice warn">
              {agent.ended
                ? "That turn is not in the transcript, of which only the end is kept after an agent has ended."
                : "That turn is not in the transcript. It has not begun, or is no longer stored."}
            </p>
          )}
          {entries.length === 0 ? (
            <Empty icon="agents" title={agent.ended ? "The transcript is empty" : "Nothing has happened yet"}>
              {!agent.ended && `Send ${agent.name} a message to start a turn.`}
            </Empty>
          ) : (
            <Feed label="Transcript">
              {(entries[0]?.seq ?? 1) > 1 &&
                (showsAll ? (
                  <p class="more muted">Earlier entries are no longer stored.</p>
                ) : (
                  <button class="more" onClick={() => setShowsAll(true)}>
                    Show earlier entries
                  </button>
                ))}
              {entries.map((entry) => (
                <Entry key={entry.seq} entry={entry} step={stepOf(entry)} isTarget={entry === target} />
              ))}
            </Feed>
          )}
        </>
      )}
    </Loaded>
  );
}

function Entry({ entry, step, isTarget }: { entry: LogEntry; step: Row | undefined; isTarget: boolean }): VNode {
  const { at, kind, text } = entry;
  const runId = runOfEntry(entry);
  return (
    <div class="entry" data-kind={kind} aria-current={isTarget || undefined}>
      <small>{clock(at)}</small>
      <small>{kind === "text" ? "agent" : kind}</small>
      {kind === "text" ? (
        <Markdown text={text} />
      ) : runId === undefined ? (
        <p>{text}</p>
      ) : (
        <p>
          <a class="origin" href={step ? stepPath(runId, step.key) : pathOf("runs", runId)}>
            {step ? `Step ${step.name ?? step.kind} of run ${runId}` : `Run ${runId}`}
          </a>
          {text.slice(text.indexOf(": ") + 2)}
        </p>
      )}
    </div>
  );
}
