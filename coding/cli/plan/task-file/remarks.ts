/** What the user is told about how a file was read. */
import { keepStart } from "../../../../shared/core/contract/shorten.ts";
import type { Line } from "../checklist/lines.ts";

export const UNAPPLIED_ORDER = "this seems to give an order, which was not applied";
const MAX_QUOTE_LENGTH = 100;

export class Remarks {
  /** Choices that the parser made. */
  readonly notes: string[] = [];
  readonly #doubts = new Map<number, string>();
  readonly #name: string;

  /** `name` is the file's. */
  constructor(name: string) {
    this.#name = name;
  }

  /** Structure that the parser did not understand, so that the tasks or their order may be wrong. One for each line. */
  get doubts(): string[] {
    return [...this.#doubts].toSorted(([a], [b]) => a - b).map(([, doubt]) => doubt);
  }

  note(line: Pick<Line, "number" | "text">, choice: string): void {
    this.notes.push(this.#describe(line, choice));
  }

  doubt(line: Pick<Line, "number" | "text">, problem: string): void {
    if (!this.#doubts.has(line.number)) this.#doubts.set(line.number, this.#describe(line, problem));
  }

  #describe({ number, text }: Pick<Line, "number" | "text">, remark: string): string {
    return `${this.#name}:${number}: ${remark}: ${keepStart(text, MAX_QUOTE_LENGTH, "...")}`;
  }
}
