/** Lets the changes that wait to be durable share one write and one flush, which does not block the process. */
import { setImmediate as nextTurn } from "node:timers/promises";

type Dependencies = {
  readonly append: () => void;
  readonly flush: () => Promise<void>;
  /** No listener is called after it has aborted. */
  readonly ended: AbortSignal;
  readonly fail: (thrown: unknown) => void;
};

export type GroupedSaves = {
  readonly add: (onSaved: () => void) => void;
  /** Call when everything has been made durable in another way. */
  readonly settle: () => void;
};

export function groupSaves({ append, flush, ended, fail }: Dependencies): GroupedSaves {
  const waiting: (() => void)[] = [];
  const flushing: (() => void)[] = [];
  let isBusy = false;
  const saveAll = async (): Promise<void> => {
    isBusy = true;
    try {
      await nextTurn();
      while (waiting.length > 0 && !ended.aborted) {
        flushing.push(...waiting.splice(0));
        append();
        await flush();
        if (!ended.aborted) for (const onSaved of flushing.splice(0)) onSaved();
      }
    } finally {
      isBusy = false;
    }
  };
  return {
    add: (onSaved) => {
      waiting.push(onSaved);
      if (!isBusy) saveAll().catch(fail);
    },
    settle: () => {
      for (const onSaved of [...flushing.splice(0), ...waiting.splice(0)]) onSaved();
    },
  };
}
