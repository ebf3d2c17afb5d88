/** Keeps the current view, its filters and its selection in the URL. */
import { createStore } from "./store.ts";

export const currentUrl = createStore(new URL(location.href));

export const pathOf = (...segments: string[]): string => `/${segments.map(encodeURIComponent).join("/")}`;

export function navigate(to: string | URL, how: "pushState" | "replaceState" = "pushState"): void {
  history[how](null, "", to);
  currentUrl.set(new URL(location.href));
}

/** A query parameter. An empty value removes it. */
export function useParam(name: string): [string, (value: string) => void] {
  const set = (value: string): void => {
    const url = new URL(location.href);
    if (value === "") url.searchParams.delete(name);
    else url.searchParams.set(name, value);
    navigate(url, "replaceState");
  };
  return [currentUrl.use().searchParams.get(name) ?? "", set];
}

export function startRouter(): void {
  currentUrl.set(new URL(location.href));
  // A sign-in link is redeemed only when the page loads, so reload if one is opened in this tab.
  addEventListener("popstate", () =>
    location.hash.startsWith("#link=") ? location.reload() : currentUrl.set(new URL(location.href)),
  );
  addEventListener("click", (event) => {
    const link = (event.target as Element).closest<HTMLAnchorElement>("a[href^='/']:not([target])");
    if (link === null || event.metaKey || event.ctrlKey || event.shiftKey) return;
    event.preventDefault();
    navigate(link.href);
  });
}
