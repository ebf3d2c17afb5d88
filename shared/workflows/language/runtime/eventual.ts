/**
 * Control flow over results that may be promises. Pure code and replayed steps return plain values and so never pay
 * for a promise. A program's own values are never promises.
 */
export type Eventual<T> = T | Promise<T>;

export function after<T, R>(value: Eventual<T>, next: (value: T) => Eventual<R>): Eventual<R> {
  return value instanceof Promise ? value.then(next) : next(value);
}

/** Calls `visit` with 0, 1, 2 and so on until it returns a result. `range.length` is read before each call. */
export function iterate<R>(
  range: { readonly length: number },
  visit: (index: number) => Eventual<R | undefined>,
): Eventual<R | undefined> {
  for (let index = 0; index < range.length; index += 1) {
    const result = visit(index);
    if (result instanceof Promise) return continueIterating(range, visit, index + 1, result);
    if (result !== undefined) return result;
  }
  return undefined;
}

async function continueIterating<R>(
  range: { readonly length: number },
  visit: (index: number) => Eventual<R | undefined>,
  from: number,
  current: Promise<R | undefined>,
): Promise<R | undefined> {
  let result: R | undefined = await current;
  for (let index = from; result === undefined && index < range.length; index += 1) {
    const next = visit(index);
    result = next instanceof Promise ? await next : next;
  }
  return result;
}

/** Like `try` and `catch`, for a body that may throw or reject. */
export function recover<T>(body: () => Eventual<T>, onError: (thrown: unknown) => Eventual<T>): Eventual<T> {
  try {
    const result = body();
    return result instanceof Promise ? result.catch(onError) : result;
  } catch (thrown) {
    return onError(thrown);
  }
}

export const nextMacrotask = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
