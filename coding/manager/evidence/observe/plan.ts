/** Decides what to observe while a check runs. */
import { basename } from "node:path";
import type { Watch } from "./access-times.ts";
import { type Project, type Revision, readProject } from "./project.ts";
import { type Requirement, changedFiles, requirementsOfBase, requirementsOfChange } from "./requirements.ts";

export type Plan = {
  readonly project: Project;
  readonly requirements: readonly Requirement[];
  /** The changed files that the evidence lists if the check does not read them. */
  readonly source: readonly string[];
  readonly tests: readonly string[];
  readonly watch: Watch;
};

/** Renewing every test of a package would make a large build start from nothing. */
const RENEWED_TESTS = 8;
const UNRELATED_FILES = 8;
/** Such as `manual/guide.md`. */
const PROSE = /\.(?:md|rst|adoc)$/;
/** Packaging tools and doctests read `README.md` and `LICENSE.md`, whatever else they do. */
const OFTEN_READ = /^(?:readme|licen[cs]e)/i;

export async function planForBase(revision: Revision): Promise<Plan> {
  const project = await readProject(revision, []);
  return planOf(project, requirementsOfBase(project), []);
}

/** Plans for the change from `base` to the revision's commit. */
export async function planForChange(revision: Revision, base: string): Promise<Plan> {
  const { git, repository, commit } = revision;
  const changed = (await git.changedFiles(repository, base, commit)).map(({ path }) => path);
  const project = await readProject(revision, changed);
  return planOf(project, requirementsOfChange(project, changed), changed);
}

function planOf(project: Project, requirements: readonly Requirement[], changed: readonly string[]): Plan {
  const code = requirements.flatMap(({ kind, files }) => (kind === "code" ? files : []));
  const source = [...new Set([...code, ...changedFiles(project, changed, "source", "types")])];
  const tests = changedFiles(project, changed, "test");
  const sampled = requirements.flatMap(({ files }) => spread(files, RENEWED_TESTS));
  const prose = [...project.kinds].flatMap(([path, kind]) =>
    kind === "document" && PROSE.test(path) && !project.emptyFiles.has(path) ? path : [],
  );
  const rarelyRead = prose.filter((path) => !OFTEN_READ.test(basename(path)));
  const watch = {
    files: [...new Set([...source, ...requirements.flatMap(({ files }) => files)])],
    renewed: [...new Set([...source, ...sampled])],
    unrelated: spread(rarelyRead.length > 0 ? rarelyRead : prose, UNRELATED_FILES),
  };
  return { project, requirements, source, tests, watch };
}

/** Picks up to `count` items at even distances. */
function spread(items: readonly string[], count: number): string[] {
  const step = Math.ceil(items.length / count);
  return items.filter((_item, index) => index % step === 0);
}
