import { matchesGlob, relative } from "node:path";
import { BaseSequencer, type TestSpecification } from "vitest/node";
import { START_FIRST } from "./suites.ts";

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
