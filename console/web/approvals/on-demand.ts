/** Loads a component's code when it is first needed, which keeps the first page small. */
import { useEffect, useState } from "preact/hooks";
import type { Live } from "../data/live.ts";

export function useModule<T>(load: () => Promise<T>): Live<T> {
  const [state, setState] = useState<Live<T>>({});
  useEffect(() => {
    const failure = { code: "unavailable", next: "reload the page" };
    load().then(
      (data) => setState({ data }),
      () => setState({ error: Object.assign(new Error("cannot load this view"), failure) }),
    );
  }, []);
  return state;
}
