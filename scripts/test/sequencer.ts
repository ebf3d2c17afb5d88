import { matchesGlob, relative } from "node:path";
import { BaseSequencer, type TestSpecification } from "vitest/node";

/** The kinds of file that take longest. */
const START_FIRST = [
  "test/**/cli-*",
  "test/{cli,docs,mcp,package,messaging}/*",
  "test/container/image.*",
  "test/browser/console.*",
  "test/compat/{projects,stored-data,unfinished-work}.*",
  "test/agent-programs/{agents,claude,codex,deciding,gemini}.*",
  "test/conformance/stock-client*",
  "test/{actions,agents,pools,workflows}/{crash,workspace-crash}.*",
  "test/agents/{commit,evidence,fallback,sandbox,setup}.*",
  "test/workflows/{budget,clean-ups,lifecycle,workspace}.*",
  "test/webhooks/*",
  "test/identity/service.*",
  "test/agents/unit/land.*",
  "test/workflows/{retention,full-store}.*",
  "test/identity/trust/*",
  "test/messaging/delivery/{anycast,connection-checker}.*",
  "test/agents/agents.*",
  "test/profiles/attacks.*",
  "test/identity/unit/{authorities,http,public-listener,cli-sign-in}.*",
  "test/daemon/unit/lifecycle.*",
  "test/core/unit/total.*",
];

/**
 * The containers share one slice of the processor, so beside other files this one takes several times as long and
 * uses more CPU time. It starts when the others are ending, with the image that image.slow.test.ts has built.
 */
const START_LAST = ["test/container/compose.*"];

/** Starts the longest files first. Vitest alone can do so only once it has cached their durations. */
export class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rank = ({ moduleId }: TestSpecification): number => {
      const matches = (pattern: string): boolean => matchesGlob(relative(this.ctx.config.root, moduleId), pattern);
      return Number(START_LAST.some(matches)) - Number(START_FIRST.some(matches));
    };
    // A worker is reused only within a project without isolation, so the files of such a project stay together.
    const groups = Map.groupBy(await super.sort(files), ({ project }) =>
      project.config.isolate ? project.config.sequence.groupOrder : project,
    );
    return [...groups.values()].flatMap((group) => group.toSorted((a, b) => rank(a) - rank(b)));
  }
}
