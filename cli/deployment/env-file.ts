/** Edits a file of variables that Compose reads, such as `.env`. Its comments and other variables stay as they are. */
import { parseEnv } from "node:util";
import { UsageError } from "../core/exit.ts";
import type { Checkout } from "./checkout.ts";

/** A value that needs no quotes, such as `tls://cotal.example.com:4222`. */
const PLAIN_VALUE = /^[\w.,:/@=+|*-]*$/;
/** What Compose cannot read back from between single quotes. */
const UNQUOTABLE = /['\\\r\n]/;
/** The name that a line assigns, such as `A` in `export A=1`. */
const ASSIGNED_NAME = /^\s*(?:export\s+)?(\w+)\s*=/;

export class EnvFile {
  readonly #checkout: Checkout;
  readonly #file: string;
  #lines: string[];

  constructor(checkout: Checkout, file: string) {
    this.#checkout = checkout;
    this.#file = file;
    const text = checkout.read(file)?.trimEnd() ?? "";
    this.#lines = text === "" ? [] : text.split("\n");
  }

  values(): NodeJS.Dict<string> {
    return parseEnv(this.#lines.join("\n")) as NodeJS.Dict<string>;
  }

  /** An empty value counts as unset, as it does in the Compose files. */
  get(name: string): string | undefined {
    return this.values()[name] || undefined;
  }

  list(name: string, separator: string): string[] {
    return (this.get(name) ?? "")
      .split(separator)
      .map((entry) => entry.trim())
      .filter((entry) => entry !== "");
  }

  set(name: string, value: string): void {
    if (this.values()[name] === value) return;
    if (UNQUOTABLE.test(value)) {
      throw new UsageError(`the value of ${name} has a quote, a backslash or a line break`, {
        next: `write it in ${this.#file} yourself`,
      });
    }
    const assignment = `${name}=${PLAIN_VALUE.test(value) ? value : `'${value}'`}`;
    const assigns = (line: string): boolean => ASSIGNED_NAME.exec(line)?.[1] === name;
    if (this.#lines.some(assigns)) this.#lines = this.#lines.map((line) => (assigns(line) ? assignment : line));
    else this.#lines.push(assignment);
  }

  /** Sets the variable unless it has a value, and returns the value that applies. */
  setDefault(name: string, value: string): string {
    const current = this.get(name);
    if (current === undefined) this.set(name, value);
    return current ?? value;
  }

  /** Appends the entries that the list lacks, and returns them. */
  addToList(name: string, separator: string, entries: readonly string[]): string[] {
    const current = this.list(name, separator);
    const added = [...new Set(entries)].filter((entry) => !current.includes(entry));
    if (added.length > 0) this.set(name, [...current, ...added].join(separator));
    return added;
  }

  removeFromList(name: string, separator: string, entry: string): void {
    const current = this.list(name, separator);
    if (current.includes(entry)) this.set(name, current.filter((each) => each !== entry).join(separator));
  }

  /** Changes only the name in each line that assigns it. */
  rename(name: string, newName: string): void {
    this.#lines = this.#lines.map((line) =>
      ASSIGNED_NAME.exec(line)?.[1] === name ? line.replace(name, newName) : line,
    );
  }

  remove(name: string): void {
    this.#lines = this.#lines.filter((line) => ASSIGNED_NAME.exec(line)?.[1] !== name);
  }

  save(): void {
    if (this.#lines.length > 0) this.#checkout.write(this.#file, `${this.#lines.join("\n")}\n`, "secret");
  }
}
