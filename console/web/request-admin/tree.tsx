/** A request's tree on a time axis. */
import type { VNode } from "preact";
import { type NameOf, remarkOf, titleOf } from "../../../cli/requests/operator/describe.ts";
import { type Axis, axisOf, barOf, guidesOf } from "../../../cli/requests/operator/tree-layout.ts";
import type { RequestTree, TreeNode } from "../../../cli/requests/operator/tree-shape.ts";
import { pathOf } from "../data/router.ts";
import { Badge, toneOf, useNow } from "../ui/elements.tsx";
import { duration } from "../ui/format.ts";
import { Icon } from "../ui/icon.tsx";

const ICONS = { request: "requests", run: "runs", approval: "approvals", turn: "agents" } as const;

export const stateLabel = (state: string): string => state.replace("-", " ");

export function Tree({ tree: { id, nodes }, nameOf }: { tree: RequestTree; nameOf: NameOf }): VNode {
  const axis = axisOf(nodes, useNow());
  const guides = guidesOf(nodes);
  return (
    <section class="card request-tree" aria-label="Timeline">
      <div class="node axis" aria-hidden="true">
        <span>Timeline</span>
        <span>State</span>
        <span class="ticks">
          <span>0</span>
          <span>{duration(axis.spanMs / 2)}</span>
          <span>{duration(axis.spanMs)}</span>
        </span>
        <span>Duration</span>
      </div>
      <ol>
        {nodes.map((node, index) => (
          <li
            key={index}
            class={`node ${toneOf(stateLabel(node.state))}`}
            aria-current={node.id === id}
            aria-level={node.depth + 1}
          >
            <Label node={node} guides={guides[index] ?? []} nameOf={nameOf} />
            <span>
              <Badge state={stateLabel(node.state)} />
            </span>
            <Track node={node} axis={axis} />
            <small>{duration((node.endedAt ?? axis.now) - node.createdAt)}</small>
          </li>
        ))}
      </ol>
      <div class="legend" aria-hidden="true">
        <span class="span queued" /> Waiting for an agent or a person
      </div>
    </section>
  );
}

function Label({ node, guides, nameOf }: { node: TreeNode; guides: readonly boolean[]; nameOf: NameOf }): VNode {
  const [title, remark] = [titleOf(node, nameOf), remarkOf(node, nameOf)];
  return (
    <span class="label">
      {guides.map((continues, level) => (
        <span key={level} class="guide" data-continues={continues} data-own={level === guides.length - 1} />
      ))}
      <span class="type">
        <Icon name={ICONS[node.type]} />
      </span>
      <span class="grow">
        <span class="clip" title={title}>
          {node.id === undefined ? title : <a href={pathOf("requests", node.id)}>{title}</a>}
        </span>
        <small class="clip" title={remark}>
          {[node.type, remark].filter(Boolean).join(" · ")}
        </small>
      </span>
    </span>
  );
}

function Track({ node, axis }: { node: TreeNode; axis: Axis }): VNode {
  const { created, started, ended } = barOf(node, axis);
  const between = (from: number, to: number) => ({ left: `${100 * from}%`, right: `${100 * (1 - to)}%` });
  const lengthOf = (from: number, to: number): string => duration((to - from) * axis.spanMs);
  return (
    <span class="track">
      {started > created && (
        <span class="span queued" style={between(created, started)} title={`Waited ${lengthOf(created, started)}`} />
      )}
      {(ended > started || started === created) && (
        <span class="span" style={between(started, ended)} title={`Worked ${lengthOf(started, ended)}`} />
      )}
    </span>
  );
}
