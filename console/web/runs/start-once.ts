/** Makes sure that pressing a button again after a lost reply finds the same run, and starts no second one. */
import { useContext } from "preact/hooks";
import { Account } from "../conversations/saved.ts";
import type { Failure } from "../data/api.ts";
import { navigate, pathOf } from "../data/router.ts";

type Start = (key: string) => Promise<{ readonly runId: string }>;

/**
 * Returns a function that starts a run and opens its page. `button` names what starts it. The tab stores a key for as long as an
 * attempt's outcome is unknown, so that it outlasts a reload.
 */
export function useStartOnce(button: string): (start: Start) => Promise<void> {
  const name = `start ${button} ${useContext(Account)}`;
  const forgetKey = (): void => sessionStorage.removeItem(name);
  return async (start) => {
    const earlierKey = sessionStorage.getItem(name);
    const key = earlierKey ?? crypto.randomUUID();
    sessionStorage.setItem(name, key);
    const { runId } = await explainUsedKey(start(key), forgetKey).catch((thrown: Failure) => {
      // A refusal can use up its key. It says nothing about an earlier attempt.
      if (earlierKey === null && thrown.outcome === "not-executed") forgetKey();
      throw thrown;
    });
    forgetKey();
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
