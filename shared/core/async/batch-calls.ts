type Call<In, Out> = {
  readonly input: In;
  readonly resolve: (output: Out) => void;
  readonly reject: (error: unknown) => void;
};

/**
 * Combines calls into batches, and runs one batch at a time. `run` returns one output per input, in order. It may
 * handle only the first inputs, in which case the others go into the next batch. If it throws, all of them fail.
 */
export function batchCalls<In, Out>(run: (inputs: In[]) => Promise<Out[]>): (input: In) => Promise<Out> {
  const queue: Call<In, Out>[] = [];
  const runBatch = async (): Promise<void> => {
    const inputs = queue.map(({ input }) => input);
    try {
      for (const output of await run(inputs)) queue.shift()?.resolve(output);
    } catch (error) {
      for (const { reject } of queue.splice(0, inputs.length)) reject(error);
    }
    if (queue.length > 0) schedule();
  };
  const schedule = (): void => void setImmediate(() => void runBatch());
  return (input) =>
    new Promise((resolve, reject) => {
      // Calls stay queued until they settle, so a longer queue means that a batch is already scheduled or running.
      if (queue.push({ input, resolve, reject }) === 1) schedule();
    });
}
