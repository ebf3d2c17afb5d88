import { matchesGlob, relative } from "node:path";
import { BaseSequencer, type TestSpecification } from "vitest/node";

/** The kinds of file that take longest. */
const START_FIRST = [
  "test/**/cli-*",
  "test/{cli,docs,mcp,package,messaging}/*",
  "test/container/compose.*",
  "test/compat/{stored-data,unfinished-work}.*",
  "test/agent-programs/agents.*",
  "test/workflows/{retention,full-store}.*",
  "test/identity/trust/*",
  "test/messaging/delivery/{anycast,connection-checker}.*",
  "test/agents/agents.*",
  "test/profiles/attacks.*",
  "test/identity/unit/{authorities,http,public-face,cli-sign-in}.*",
  "test/daemon/unit/lifecycle.*",
  "test/core/unit/total.*",
];

/** Starts the longest files first. Vitest alone can do so only once it has cached their durations. */
export class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const isLong = ({ moduleId }: TestSpecification): boolean =>
      START_FIRST.some((pattern) => matchesGlob(relative(this.ctx.config.root, moduleId), pattern));
    // A worker is reused only within a project without isolation, so the files of such a project stay together.
    const groups = Map.groupBy(await super.sort(files), ({ project }) =>
      project.config.isolate ? project.config.sequence.groupOrder : project,
    );
    return [...groups.values()].flatMap((group) => [...group.filter(isLong), ...group.filter((file) => !isLong(file))]);
  }
}
