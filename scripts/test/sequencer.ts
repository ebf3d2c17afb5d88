import { matchesGlob, relative } from "node:path";
import { BaseSequencer, type TestSpecification } from "vitest/node";

/** The kinds of file that take longest, in the order in which they start. */
const START_FIRST = [
  // This one packs the tarball. The files that need it come later, so that they do not hold a worker while they wait.
  "test/package/install.*",
  "test/browser/console.*",
  "test/compat/{projects,stored-data,unfinished-work}.*",
  "test/container/image.*",
  "test/agent-programs/claude.*",
  "test/package/{projects,task-workflows}.*",
  "test/agent-programs/agents.*",
  "test/package/new-user.*",
  "test/agent-programs/{codex,deciding,gemini}.*",
  "test/docs/manual.*",
  "test/changes/task/*",
  "test/changes/*/*",
  "test/changes/landing/unit/land.*",
  "test/webhooks/*",
  "test/workflows/{budget,clean-ups,lifecycle,retention,full-store}.*",
  "test/**/cli-*",
  "test/{cli,docs,mcp,messaging}/*",
  "test/conformance/stock-client*",
  "test/{actions,agents,pools,workflows}/crash.*",
  "test/agents/{fallback,sandbox}.*",
  "test/identity/service.*",
  "test/identity/trust/*",
  "test/messaging/delivery/{anycast,connection-checker}.*",
  "test/agents/agents.*",
  "test/profiles/attacks.*",
  "test/identity/unit/{authorities,http,public-listener,cli-sign-in}.*",
  "test/daemon/unit/lifecycle.*",
  "test/core/unit/total.*",
  "test/workflows/language/unit/{library,replay,values}.*",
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
      const position = START_FIRST.findIndex(matches);
      return position >= 0 ? position : START_FIRST.length + Number(START_LAST.some(matches));
    };
    // A worker is reused only within a project without isolation, so the files of such a project stay together.
    const groups = Map.groupBy(await super.sort(files), ({ project }) =>
      project.config.isolate ? project.config.sequence.groupOrder : project,
    );
    return [...groups.values()].flatMap((group) => group.toSorted((a, b) => rank(a) - rank(b)));
  }
}
