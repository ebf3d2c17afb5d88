/** A value that is loaded at its first use. After a failure, the next use tries again. */
export class Lazy<T> {
  readonly #load: () => Promise<T>;
  #loading: Promise<T> | undefined;
  #value: T | undefined;
  #isWanted = false;

  constructor(load: () => Promise<T>) {
    this.#load = load;
  }

  /** Undefined until it has been loaded. */
  get value(): T | undefined {
    return this.#value;
  }

  /** Whether `get` has ever been called. */
  get isWanted(): boolean {
    return this.#isWanted;
  }

  get(): Promise<T> {
    this.#isWanted = true;
    this.#loading ??= this.#load().then(
      (value) => (this.#value = value),
      (thrown: unknown) => {
        this.#loading = undefined;
        throw thrown;
      },
    );
    return this.#loading;
  }

  /** Returns `undefined` unless it was wanted before, or `isNeeded` says so. */
  async getIf(isNeeded: () => Promise<boolean> | boolean): Promise<T | undefined> {
    return this.#isWanted || (await isNeeded()) ? this.get() : undefined;
  }
}
