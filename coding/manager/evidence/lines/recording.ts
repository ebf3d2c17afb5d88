/** What the code for each language gets and returns when the lines of a check are measured. */
import type { Variables } from "../../../setup/site.ts";
import { shellScript } from "../../../../shared/core/scripts.ts";
import type { Copy } from "../../processes/sandboxes.ts";
import type { Git } from "../../processes/git.ts";
import type { Producer } from "../../processes/stream-text.ts";
import { type Language, languageOf } from "../observe/file-kinds.ts";
import type { Project } from "../observe/project.ts";
import type { Events } from "./events.ts";
import type { FileLines } from "./line-states.ts";

/** What to measure. */
export type LineTarget = {
  readonly project: Project;
  /** The numbers of the added or edited lines of each changed source file. */
  readonly changedLines: ReadonlyMap<string, readonly number[]>;
  /** The files, including tests, of which it matters whether a process loaded them. */
  readonly watched: readonly string[];
};

/** A file without data has no entry. */
export type LinesByFile = ReadonlyMap<string, FileLines>;

export type Recording = LineTarget & {
  readonly git: Git;
  readonly checkout: Copy;
  /** An empty folder outside the checkout, which the check may write. */
  readonly folder: string;
  /** What the check would get without the measurement. */
  readonly environment: Variables;
};

/** Measures one language. */
export type Recorder = {
  readonly language: Language;
  /** `PATH` has only a directory to put first. */
  readonly variables: Variables;
  readonly collect: (events: Events) => LinesByFile | Promise<LinesByFile>;
  /** Removes what the recorder wrote outside its folder. */
  readonly stop?: () => Promise<void>;
};

/** A Vue component is not a script, but Node.js runs what is compiled from it. */
const recordedLanguageOf = (path: string): Language => (path.endsWith(".vue") ? "javascript" : languageOf(path));

export const inLanguage = (language: Language, paths: Iterable<string>): string[] =>
  [...paths].filter((path) => recordedLanguageOf(path) === language);

/** Files are written and read with the check's rights, because the check can replace them with links. */
export async function writeFile({ git, checkout }: Recording, path: string, input: string): Promise<void> {
  const script = shellScript("coding/manager/evidence/lines/scripts/write-file.sh", path);
  await git.program(checkout.path, script, { input, isReadOnly: true });
}

/** A file that is missing, or is not a regular file, is empty. */
export function contentOf({ git, checkout }: Recording, ...paths: readonly string[]): Producer {
  const script = shellScript("coding/manager/evidence/lines/scripts/read-files.sh", ...paths);
  return (stream) => git.program(checkout.path, script, { ...stream, isReadOnly: true });
}
