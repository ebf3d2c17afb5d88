/** Prints each stage of one run once it is final, and returns the lines of the others. */
import { labellerFor } from "../../../cli/workflows/run/progress.ts";
import { oneLine } from "../../../cli/core/output/text.ts";
import type { RunContext } from "../../../cli/workflows/run/step-views.ts";
import { type Layout, finalLines, isFinal, liveLines } from "./lines.ts";
import type { Screen } from "./screen.ts";
import type { Stage, TaskProgress } from "./stage.ts";

export const layoutOf = ({ out, isLive, columns }: Screen, prefix = ""): Layout => ({
  style: out.style,
  columns: isLive ? columns : undefined,
  prefix,
});

export class StagePrinter {
  readonly #session: RunContext["session"];
  readonly #screen: Screen;
  readonly #prefix: string;
  readonly #printed = new Set<string>();

  constructor(session: RunContext["session"], screen: Screen, prefix = "") {
    this.#session = session;
    this.#screen = screen;
    this.#prefix = prefix;
  }

  async printFinal({ stages }: TaskProgress): Promise<void> {
    for (const stage of stages.filter((each) => isFinal(each) && !this.#printed.has(each.key))) {
      this.#printed.add(stage.key);
      const named = await this.#withAnswerer(stage);
      this.#screen.out.lines(...finalLines(named, layoutOf(this.#screen, this.#prefix)));
    }
  }

  /** The stages share `maxDetails` lines for their tool calls and output. */
  liveLines({ stages, unread }: TaskProgress, maxDetails: number): string[] {
    const layout = layoutOf(this.#screen, this.#prefix);
    const open = stages.filter((stage) => !isFinal(stage));
    const detailed = open.filter(({ activity, output }) => (activity ?? output) !== undefined);
    const share = Math.floor(maxDetails / Math.max(1, detailed.length));
    return [
      ...open.flatMap((stage) => liveLines(stage, layout, Date.now(), share)),
      ...(unread === undefined ? [] : [layout.style("yellow", `  ${oneLine(unread)}`)]),
    ];
  }

  /** Names the person who answered a question, unless that is the user. */
  async #withAnswerer(stage: Stage): Promise<Stage> {
    const { answeredBy } = stage;
    if (answeredBy === undefined || answeredBy === this.#session?.me.id) return stage;
    const label = await labellerFor({ session: this.#session, out: this.#screen.out }, [answeredBy]);
    return { ...stage, text: `${stage.text} by ${label(answeredBy)}` };
  }
}
