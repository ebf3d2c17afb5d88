/** A scrolling log that follows new entries unless the reader has scrolled up. It opens at an `aria-current` entry. */
import type { VNode } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import type { Parent } from "./elements.tsx";

const NEAR_END_PX = 60;

export function Feed({ label, children }: Parent & { label: string }): VNode {
  const feed = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    const element = feed.current as HTMLDivElement;
    const current = element.querySelector<HTMLElement>("[aria-current=true]");
    current?.scrollIntoView({ block: "center" });
    current?.focus({ preventScroll: true });
    let previousEnd = current === null ? 0 : Infinity;
    // The browser keeps a reader's place when entries above it change. At the end, that would look like scrolling up.
    const setAnchoring = (): void => {
      element.style.overflowAnchor = previousEnd - element.scrollTop < NEAR_END_PX ? "none" : "auto";
    };
    element.addEventListener("scroll", setAnchoring);
    const follow = (): void => {
      const end = element.scrollHeight - element.clientHeight;
      if (previousEnd - element.scrollTop < NEAR_END_PX) element.scrollTop = end;
      previousEnd = end;
      setAnchoring();
    };
    const [sizes, changes] = [new ResizeObserver(follow), new MutationObserver(follow)];
    for (const observed of [element, ...element.children]) sizes.observe(observed);
    // Content that shrinks and grows again within one frame moves the position, which would look like scrolling up.
    changes.observe(element, { childList: true, characterData: true, subtree: true });
    return () => {
      sizes.disconnect();
      changes.disconnect();
    };
  }, []);
  return (
    <div class="feed" role="log" aria-label={label} tabIndex={0} ref={feed}>
      <div>{children}</div>
    </div>
  );
}
