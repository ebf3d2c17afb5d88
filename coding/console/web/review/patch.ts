/**
 * Reads diffs into files, hunks and numbered lines.
 *
 * Invariant: nothing is dropped silently. A changed file whose content cannot be shown has an `unshown` reason, and a
 * part of a permission request that is not a valid diff stays text.
 */
import { type StructuredPatch, parsePatch } from "diff";

export type Line = {
  readonly kind: "added" | "removed" | "context" | "remark";
  readonly text: string;
  readonly before?: number;
  readonly after?: number;
};
export type FileDiff = {
  readonly path: string;
  readonly status?: "added" | "deleted" | "renamed" | "copied" | undefined;
  /** The path that it was renamed or copied from. */
  readonly from?: string | undefined;
  /** What the lines do not show, such as a new mode. */
  readonly facts: readonly string[];
  readonly hunks: readonly (readonly Line[])[];
  readonly unshown?: string | undefined;
};

const MODES: Readonly<Record<string, string>> = {
  100644: "a regular file",
  100755: "an executable file",
  120000: "a symbolic link",
  160000: "a submodule",
};

export const countLines = ({ hunks }: FileDiff, kind?: Line["kind"]): number =>
  hunks.flat().filter((line) => kind === undefined || line.kind === kind).length;

function hunksOf({ hunks }: StructuredPatch): Line[][] {
  return hunks.map(({ oldStart: before, newStart: after, lines }) =>
    lines.map((line): Line => {
      const text = line.slice(1);
      if (line.startsWith("+")) return { kind: "added", text, after: after++ };
      if (line.startsWith("-")) return { kind: "removed", text, before: before++ };
      if (line.startsWith("\\")) return { kind: "remark", text: "No newline at the end of the file" };
      return { kind: "context", text, before: before++, after: after++ };
    }),
  );
}

function parseOne(text: string): StructuredPatch | undefined {
  try {
    const [patch, other] = parsePatch(text);
    return other === undefined ? patch : undefined;
  } catch {
    return undefined;
  }
}

function gitFile(text: string): FileDiff[] {
  const patch = parseOne(text);
  if (patch?.isGit !== true) return [];
  const { isCreate, isDelete, isRename, isCopy, isBinary, oldMode, newMode } = patch;
  // The library trims the names on these lines, but a path can end with a space.
  const exact = (sign: string, name = ""): string =>
    (text.split("\n", 10).find((line) => line.startsWith(`${sign} ${name}`)) ?? `${sign} ${name}`)
      .slice(6)
      .replace(/\t$/, "");
  const [from, to] = [exact("---", patch.oldFileName), exact("+++", patch.newFileName)];
  const mode = newMode ?? oldMode ?? /\nindex \S+ (\d+)\n/.exec(text)?.[1] ?? "100644";
  const hunks = hunksOf(patch);
  const facts = [
    oldMode && newMode
      ? `Was ${MODES[oldMode] ?? oldMode}, and is now ${MODES[newMode] ?? newMode}.`
      : mode !== "100644" && `This is ${MODES[mode] ?? `of mode ${mode}`}.`,
    hunks.length === 0 && !isBinary && (isCreate || isDelete ? "The file is empty." : "Its content is unchanged."),
  ];
  const status = isCreate ? "added" : isDelete ? "deleted" : isRename ? "renamed" : isCopy ? "copied" : undefined;
  const binary = isBinary ? "Git treats this file as binary, so its content is not shown." : undefined;
  return [
    {
      path: isDelete ? from : to,
      status,
      from: isRename || isCopy ? from : undefined,
      facts: facts.filter((fact) => typeof fact === "string"),
      hunks,
      unshown: mode === "160000" ? "The changes inside the submodule are not shown." : binary,
    },
  ];
}

/** `paths` are those that the change is known to touch. `isCut` means that `text` is only the start of the diff. */
export function parseChange(
  { text, isCut }: { readonly text: string; readonly isCut: boolean },
  paths: readonly string[],
): { readonly files: FileDiff[]; readonly isComplete: boolean } {
  const sections = text === "" ? [] : text.split(/(?<=\n)(?=diff --git )/);
  const files = sections.slice(0, isCut ? -1 : undefined).flatMap(gitFile);
  const shown = new Set(files.flatMap(({ path, status, from }) => (status === "renamed" ? [path, from] : [path])));
  const unshown = isCut ? "The diff is too large to include this file." : "This file's diff cannot be read.";
  const missing = paths.filter((path) => !shown.has(path)).map((path) => ({ path, facts: [], hunks: [], unshown }));
  return { files: [...files, ...missing], isComplete: !isCut && files.length === sections.length };
}

/** Splits an agent's permission request into text and the files that it would change. */
export function parseToolCall(prompt: string): (string | FileDiff)[] {
  return prompt.split(/\n(?=File "|The agent did not report )/).map((part, index) => {
    const [heading = "", ...lines] = part.split("\n");
    const [, name, remark] = (index > 0 && /^File ("(?:[^"\\]|\\.)*")(?: \((.*)\))?$/s.exec(heading)) || [];
    const patch = name === undefined ? undefined : parseOne(`${lines.join("\n")}\n`);
    const hunks = patch === undefined ? [] : hunksOf(patch);
    if (name === undefined || hunks.length === 0 || hunks.flat().length + hunks.length !== lines.length) return part;
    const isDeleted = remark === "deleted";
    const facts = remark === undefined || isDeleted ? [] : [`This ${remark}.`];
    // The name stays escaped, as the agent's runner wrote it.
    return { path: name.slice(1, -1), status: isDeleted ? "deleted" : undefined, facts, hunks };
  });
}
