/** Makes sure that pressing a button again after a lost reply finds the same run, and starts no second one. */
import { useRef } from "preact/hooks";
import type { Failure } from "../data/api.ts";
import { navigate, pathOf } from "../data/router.ts";

type Start = (key: string) => Promise<{ readonly runId: string }>;

/** Returns a function that starts a run and opens its page. Use it outside a dialog, so that the key outlasts that. */
export function useStartOnce(): (start: Start) => Promise<void> {
  const key = useRef(crypto.randomUUID());
  const renewKey = (): void => {
    key.current = crypto.randomUUID();
  };
  return async (start) => {
    const { runId } = await explainUsedKey(start(key.current), renewKey);
    renewKey();
    navigate(pathOf("runs", runId));
  };
}

/** If the form has changed since an attempt that reached the host, says so once. The next attempt starts a new run. */
export async function explainUsedKey<T>(starting: Promise<T>, renewKey: () => void): Promise<T> {
  try {
    return await starting;
  } catch (thrown) {
    const { code, message } = thrown as Failure;
    const runId = code === "conflict" ? /^the key belongs to run ([\w-]+)/.exec(message)?.[1] : undefined;
    if (runId === undefined) throw thrown;
    renewKey();
    const problem = `your earlier attempt may have started the run ${runId}, without your latest changes`;
    const next = "look for it under Runs, or press the button again to start another run";
    throw Object.assign(new Error(problem, { cause: thrown }), { next });
  }
}
