/** A row of the inbox or of search results. */
import type { ComponentChildren, VNode } from "preact";
import type { Parent } from "../ui/elements.tsx";

export const counted = (count: number, noun: string): string =>
  `${count.toLocaleString()} ${noun}${count === 1 ? "" : "s"}`;

type Props = Parent & { href: string } & Partial<Record<"title" | "badge" | "time" | "action", ComponentChildren>>;

export function Item({ href, title, badge, time, action, children }: Props): VNode {
  return (
    <li>
      <a href={href}>
        <span class="item-title">
          <strong class="clip">{title}</strong>
          {badge}
          <small>{time}</small>
        </span>
        <span class="item-text">{children}</span>
      </a>
      {action}
    </li>
  );
}
