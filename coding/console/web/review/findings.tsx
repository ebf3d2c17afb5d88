/** A change's test result, verdict and cost. */
import type { VNode } from "preact";
import type { RunUsage } from "../../../../shared/workflows/contract/shapes.ts";
import type { Finding } from "../../server/review-evidence.ts";
import { money } from "../../../../console/web/ui/format.ts";
import { Revealed } from "../../../../console/web/ui/revealed.tsx";
import { agentLabel } from "../../../../shared/agents/contract/persona-label.ts";

const MARKS = { good: "✓", warn: "!", bad: "✕" };
/** Terminal colour codes, which most test runners print. */
const COLOUR_CODE = /\p{Cc}\[[\d;]*m/gu;

export function FindingTile({ name, finding: { tone, title, entries } }: { name: string; finding: Finding }): VNode {
  return (
    <div class={`card result ${tone}`} role="group" aria-label={name}>
      <small>{name}</small>
      <strong>
        <span aria-hidden="true">{MARKS[tone]}</span> {title}
      </strong>
      {entries.map(({ text, output, tone: own }) =>
        output ? (
          <details>
            <summary>
              <Revealed text={text} />
            </summary>
            <pre tabIndex={0}>{output.replaceAll(COLOUR_CODE, "")}</pre>
          </details>
        ) : (
          <p>
            {tone === "good" && own !== "good" && <span class="caveat warn">! </span>}
            <Revealed text={text} />
          </p>
        ),
      )}
    </div>
  );
}

export function CostTile({ usage }: { usage: RunUsage | undefined }): VNode {
  const { cost, tokens, agents = [] } = usage ?? {};
  const isPartlyKnown = cost === undefined && agents.some((agent) => agent.cost !== undefined);
  return (
    <div class={`card result ${cost === undefined ? "warn" : ""}`} role="group" aria-label="Cost">
      <small>Cost of the run so far</small>
      <strong>{cost === undefined ? "Unknown" : money(cost)}</strong>
      {tokens !== undefined && <p>{tokens.toLocaleString()} tokens</p>}
      {isPartlyKnown && <p>{agents.map((each) => `${agentLabel(each.agent)}: ${money(each.cost)}`).join("\n")}</p>}
      {cost === undefined && !isPartlyKnown && <p>No agent has reported a cost.</p>}
    </div>
  );
}
