/** Small components that all views use. */
import type { ComponentChildren, VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { Failure } from "../data/api.ts";
import type { Live } from "../data/live.ts";
import { capitalise } from "./format.ts";
import { Icon, type IconName } from "./icon.tsx";

export type Parent = { children?: ComponentChildren };

const TONES = {
  good: ["idle", "ok", "completed", "up", "active", "answered", "approved"],
  busy: ["starting", "working", "running"],
  warn: ["waiting", "pending", "paused", "restarting", "warning", "skipped", "needs input"],
  bad: ["failed", "escalated", "refused", "down", "error", "failing", "overdue", "not landed", "expired", "denied"],
};

export const toneOf = (state: string): string =>
  Object.entries(TONES).find(([, states]) => states.includes(state))?.[0] ?? "neutral";

export function Badge({ state }: { state: string }): VNode {
  return <span class={`badge ${toneOf(state)}`}>{state}</span>;
}

/** For a name in the `problems` of a role, an agent or a publication. An unknown name is a problem too. */
export function ProblemBadge({ state }: { state: string }): VNode {
  return <span class={`badge ${toneOf(state) === "bad" ? "bad" : "warn"}`}>{state}</span>;
}

export function Header({ title, detail, children }: Parent & { title: string; detail?: ComponentChildren }): VNode {
  return (
    <header class="header">
      <h1>{title}</h1>
      <div class="muted grow">{detail}</div>
      <div class="row">{children}</div>
    </header>
  );
}

export function Empty({ icon, title, children }: Parent & { icon: IconName; title: string }): VNode {
  return (
    <div class="empty">
      <Icon name={icon} />
      <h2>{title}</h2>
      <p>{children}</p>
    </div>
  );
}

/** Advice from the workflow compiler has code between backticks. */
export const withCode = (text: string): ComponentChildren =>
  text.split(/`([^`\n]+)`/).map((part, index) => (index % 2 === 0 ? part : <code>{part}</code>));

const MAX_OPEN_LINES = 5;

export function Problem({
  error,
}: {
  error: (Pick<Failure, "message"> & { next?: string | undefined }) | undefined;
}): VNode | null {
  if (error === undefined) return null;
  // Further lines are usually a command's output.
  const [first = "", ...rest] = error.message.split("\n");
  return (
    <div class="notice bad" role="alert">
      <strong>{capitalise(first)}</strong>
      {rest.length > 0 && (
        <details open={rest.length <= MAX_OPEN_LINES}>
          <summary>Details</summary>
          <pre>{rest.join("\n")}</pre>
        </details>
      )}
      {error.next && <div>{withCode(capitalise(error.next))}</div>}
    </div>
  );
}

type LoadedProps<T> = { live: Live<T>; needs?: string; children: (data: T) => ComponentChildren };

/** Renders a query's data, or why there is none. `needs` names the capability that the query requires. */
export function Loaded<T>({ live: { data, error }, needs, children }: LoadedProps<T>): VNode {
  if (data !== undefined) return <>{children(data)}</>;
  if (error === undefined) return <p class="empty loading">Loading…</p>;
  if (error.code !== "permission-denied")
    return (
      <Empty icon="health" title={capitalise(error.message)}>
        {capitalise(error.next ?? "")}
      </Empty>
    );
  const [command] = /cotal actor grant \S+ --add .*/.exec(error.next ?? "") ?? [];
  return (
    <Empty icon="approvals" title="You do not have access to this">
      Ask the space's operator for{" "}
      {needs ? (
        <>
          the <code>{needs}</code> capability
        </>
      ) : (
        "permission to read it"
      )}
      .
      {command && (
        <>
          {" "}
          The command is <code>{command}</code>.
        </>
      )}
    </Empty>
  );
}

/**
 * On a phone, each row becomes a card. Its first two cells are the heading, a cell of the class `wide` takes a line,
 * and the others, up to the eighth, are labelled with their column's name.
 */
export function Table({ label, columns, children }: Parent & { label: string; columns: string[] }): VNode {
  const names = Object.fromEntries(columns.map((name, index) => [`--column-${index + 1}`, JSON.stringify(name)]));
  return (
    <div class="card table" role="group" aria-label={label} tabIndex={0} style={names}>
      <table>
        <thead>
          <tr>
            {columns.map((name) => (
              <th key={name}>{name}</th>
            ))}
          </tr>
        </thead>
        <tbody>{children}</tbody>
      </table>
    </div>
  );
}

/** Omits facts that are undefined. */
export function Facts({ facts }: { facts: Record<string, ComponentChildren> }): VNode {
  return (
    <dl class="facts">
      {Object.entries(facts).map(
        ([name, value]) =>
          value !== undefined && (
            <div key={name}>
              <dt>{name}</dt>
              <dd>{value}</dd>
            </div>
          ),
      )}
    </dl>
  );
}

export function Json({ title, value }: { title?: string; value: unknown }): VNode | null {
  return value === undefined ? null : (
    <div>
      {title && <h3>{title}</h3>}
      <pre>{JSON.stringify(value, undefined, 2)}</pre>
    </div>
  );
}

type ChoicesProps = {
  label: string;
  options: Record<string, string>;
  value: string;
  onChange: (value: string) => void;
};

export function Choices({ label, options, value, onChange }: ChoicesProps): VNode {
  return (
    <div class="choices" role="group" aria-label={label}>
      {Object.entries(options).map(([key, text]) => (
        <button key={key} type="button" aria-pressed={key === value} onClick={() => onChange(key)}>
          {text}
        </button>
      ))}
    </div>
  );
}

export function Search({ label, value, onChange }: Omit<ChoicesProps, "options">): VNode {
  return (
    <input
      type="search"
      aria-label={label}
      placeholder={label}
      value={value}
      onInput={(event) => onChange(event.currentTarget.value)}
    />
  );
}

/** The current time. The component renders again every second. */
export function useNow(): number {
  const [, tick] = useState(0);
  useEffect(() => {
    const timer = setInterval(() => tick(Date.now()), 1000);
    return () => clearInterval(timer);
  }, []);
  return Date.now();
}
