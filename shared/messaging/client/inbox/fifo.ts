/** A first-in, first-out queue of messages that knows their total size. */

export type Sized = { readonly bytes: number };

export type BufferLimits = { readonly count: number; readonly bytes: number };

export type Fifo<T> = {
  readonly push: (value: T) => void;
  readonly shift: () => T | undefined;
  /** Removes the oldest values until the rest are within the limits. The newest value stays, whatever its size. */
  readonly trim: (limits: BufferLimits, onDropped: (value: T) => void) => void;
  readonly peek: () => T | undefined;
  readonly size: () => number;
  readonly all: () => T[];
};

/** Uses a head index, because `Array.shift` takes linear time on long arrays. */
export function createFifo<T extends Sized>(): Fifo<T> {
  let items: (T | undefined)[] = [];
  let head = 0;
  let bytes = 0;
  const size = (): number => items.length - head;
  const shift = (): T | undefined => {
    const value = items[head];
    if (value === undefined) return undefined;
    // Otherwise the array would retain up to a thousand messages that have been handled.
    items[head] = undefined;
    head += 1;
    bytes -= value.bytes;
    if (head > 1024 && head * 2 > items.length) {
      items = items.slice(head);
      head = 0;
    }
    return value;
  };
  return {
    size,
    shift,
    push: (value) => {
      items.push(value);
      bytes += value.bytes;
    },
    trim: (limits, onDropped) => {
      while (size() > limits.count || (bytes > limits.bytes && size() > 1)) {
        const oldest = shift();
        if (oldest === undefined) return;
        onDropped(oldest);
      }
    },
    peek: () => items[head],
    all: () => items.slice(head).filter((item) => item !== undefined),
  };
}
