/**
 * Parses what Git prints into typed records. `Git` in `git.ts` has a method that runs each command.
 *
 * With `-z`, Git ends each field with a NUL character and never quotes a path. The examples show that character as `␀`.
 */

const SUBMODULE_MODE = "160000";
const EXECUTABLE_MODE = "100755";

/** Splits the output of a command that has the option `-z`. */
export const splitFields = (output: string): string[] => output.split("\0").filter((field) => field !== "");

const splitLines = (output: string): string[] => output.split("\n").filter((line) => line !== "");

/** Splits at the first `separator`. The second part is `undefined` if there is none. */
function splitOnce(text: string, separator: string): [string, string | undefined] {
  const index = text.indexOf(separator);
  return index < 0 ? [text, undefined] : [text.slice(0, index), text.slice(index + separator.length)];
}

export type StatusEntry = {
  /** `changed` is a tracked file that differs from `HEAD`, in the index or in the directory. */
  readonly kind: "changed" | "conflicted" | "untracked" | "ignored";
  /** A nested repository, and a directory that is ignored as a whole, end with `/`. */
  readonly path: string;
  /** Whether it is a submodule that has edited or untracked files. */
  readonly isDirtySubmodule: boolean;
};

/** By the first word of an entry: its kind, and how many words come before the path. */
const STATUS_FORMATS = new Map<string, { readonly kind: StatusEntry["kind"]; readonly wordsBeforePath: number }>([
  // 1 .M N... 100644 100644 100644 HEAD_ID INDEX_ID src/a.js
  ["1", { kind: "changed", wordsBeforePath: 8 }],
  // u UU N... 100644 100644 100644 100644 BASE_ID OUR_ID THEIR_ID src/a.js
  ["u", { kind: "conflicted", wordsBeforePath: 10 }],
  // ? notes.txt
  ["?", { kind: "untracked", wordsBeforePath: 1 }],
  // ! node_modules/
  ["!", { kind: "ignored", wordsBeforePath: 1 }],
]);

/** Parses `git status --porcelain=v2 -z --no-renames`. */
export function parseStatus(output: string): StatusEntry[] {
  // A setting such as `status.showStash` adds a header.
  const entries = splitFields(output).filter((field) => !field.startsWith("# "));
  return entries.map((entry) => {
    const words = entry.split(" ");
    const format = STATUS_FORMATS.get(words[0] ?? "");
    if (format === undefined) throw new Error(`git status printed an unknown kind of entry: ${entry}`);
    // The third word is `N...` for a file. For a submodule it is `SCMU`, with a dot for each flag that is not set.
    const [type, _hasOtherCommit, edited, untracked] = words.slice(0, format.wordsBeforePath)[2] ?? "";
    return {
      kind: format.kind,
      path: words.slice(format.wordsBeforePath).join(" "),
      isDirtySubmodule: type === "S" && (edited === "M" || untracked === "U"),
    };
  });
}

/** `head` is `(initial)` on a branch without commits, and `branch` is `(detached)` without a branch. */
export type Scan = { readonly head: string; readonly branch: string; readonly entries: readonly StatusEntry[] };

/** Parses the headers that `--branch` adds to a status, such as `# branch.oid ID␀# branch.head main␀`. */
export function parseStatusHead(output: string): Pick<Scan, "head" | "branch"> {
  const fields = splitFields(output);
  const valueOf = (prefix: string): string =>
    fields.find((field) => field.startsWith(prefix))?.slice(prefix.length) ?? "";
  return { head: valueOf("# branch.oid "), branch: valueOf("# branch.head ") };
}

export type IndexListing = {
  readonly paths: readonly string[];
  /** Whether a file has a flag such as assume-unchanged or skip-worktree, with which a status omits its edits. */
  readonly hasFlags: boolean;
};

/** Parses `git ls-files -z -v`, such as `H src/a.js␀`. Only an ordinary entry has the letter `H`. */
export function parseIndex(output: string): IndexListing {
  const entries = splitFields(output);
  return {
    paths: entries.map((entry) => entry.slice("H ".length)),
    hasFlags: entries.some((entry) => !entry.startsWith("H")),
  };
}

export type ChangedFile = {
  /** `modified` includes a change of type, such as from a file to a link. */
  readonly kind: "added" | "deleted" | "renamed" | "modified";
  readonly path: string;
  /** The same as `path`, unless the file was renamed. */
  readonly oldPath: string;
  /** Whether it is now a reference to a commit of another repository, as a submodule is. */
  readonly isRepositoryLink: boolean;
  /** The ids of its content, or of the linked commits. An id is all zeros where the file does not exist. */
  readonly oldId: string;
  readonly newId: string;
};

const CHANGE_KINDS = new Map<string, ChangedFile["kind"]>([
  ["A", "added"],
  ["D", "deleted"],
  ["R", "renamed"],
]);

/**
 * Parses `git diff-tree` or `git diff-index` with `--raw -z`, which has all that `--name-status` has:
 *
 *     :100644 100644 OLD_ID NEW_ID M␀a.js␀:100644 100644 OLD_ID NEW_ID R087␀old.js␀new.js␀
 */
export function parseChangedFiles(output: string): ChangedFile[] {
  const fields = splitFields(output).values();
  const nextField = (): string => fields.next().value ?? "";
  const files: ChangedFile[] = [];
  for (const header of fields) {
    const [_oldMode, newMode, oldId = "", newId = "", status = ""] = header.split(" ");
    const kind = CHANGE_KINDS.get(status.charAt(0)) ?? "modified";
    const oldPath = nextField();
    const path = kind === "renamed" ? nextField() : oldPath;
    files.push({ kind, path, oldPath, isRepositoryLink: newMode === SUBMODULE_MODE, oldId, newId });
  }
  return files;
}

export type TreeFile = { readonly path: string; readonly bytes: number; readonly isExecutable: boolean };

/** A regular file in `git ls-tree --long`, such as `100644 blob ID      12\tsrc/a.c`. */
const REGULAR_FILE = /^(100\d+) blob \w+ +(\d+)\t(.*)$/s;

/** Parses `git ls-tree -r -z --long`, and leaves out links and submodules. */
export function parseRegularFiles(output: string): TreeFile[] {
  return splitFields(output).flatMap((entry) => {
    const [, mode, bytes, path] = REGULAR_FILE.exec(entry) ?? [];
    return path === undefined ? [] : [{ path, bytes: Number(bytes), isExecutable: mode === EXECUTABLE_MODE }];
  });
}

/** `value` is `set` or `unset` for an attribute without one. */
export type Attribute = { readonly path: string; readonly name: string; readonly value: string };

/** Parses `git check-attr -z`, such as `a.bat␀eol␀crlf␀`. A value can be empty. */
export function parseAttributes(output: string): Attribute[] {
  const fields = output.split("\0");
  return Array.from({ length: Math.floor(fields.length / 3) }, (_, index) => {
    const [path = "", name = "", value = ""] = fields.slice(index * 3, index * 3 + 3);
    return { path, name, value };
  });
}

export type LineCounts = { readonly path: string; readonly added: number; readonly removed: number };

/** Parses `--numstat -z` without renames, such as `12\t3\tsrc/a.js␀`. A binary file has `-`, and counts as no lines. */
export function parseLineCounts(output: string): LineCounts[] {
  const count = (word: string): number => (word === "-" ? 0 : Number(word));
  return splitFields(output).map((entry) => {
    const [added = "", removed = "", ...path] = entry.split("\t");
    return { path: path.join("\t"), added: count(added), removed: count(removed) };
  });
}

/** In the key `remote.origin.url`, the section is `remote`, the subsection `origin` and the name `url`. */
export type ConfigEntry = {
  /** Git prints the section and the name in lower case. */
  readonly key: string;
  readonly section: string;
  readonly subsection: string | undefined;
  readonly name: string;
  /** `undefined` for a key without `=`, which Git takes as true. */
  readonly value: string | undefined;
};

/** Parses `git config -z --list`, such as `user.name\nAnn␀`. Of two entries with one key, the later one applies. */
export function parseConfig(output: string): ConfigEntry[] {
  return splitFields(output).map((entry) => {
    const [key, value] = splitOnce(entry, "\n");
    const [section = "", ...rest] = key.split(".");
    const name = rest.pop() ?? "";
    return { key, section, subsection: rest.length === 0 ? undefined : rest.join("."), name, value };
  });
}

export type ListedCommit = { readonly id: string; readonly parents: readonly string[] };

/** Parses `git rev-list --parents`, which prints a line `ID PARENT...` for each commit. */
export function parseCommitList(output: string): ListedCommit[] {
  return splitLines(output).map((line) => {
    const [id = "", ...parents] = line.split(" ");
    return { id, parents };
  });
}

export type Commit = {
  /** `date` is in Git's own format, such as `1700000000 +0100`. */
  readonly author: { readonly name: string; readonly email: string; readonly date: string };
  readonly isSigned: boolean;
  readonly message: string;
};

/** Such as `author Ann Lee <ann@example.com> 1700000000 +0100`. */
const AUTHOR_HEADER = /^author (.*) <(.*)> (.*)$/m;
/** Such as `gpgsig -----BEGIN SSH SIGNATURE-----`, or `gpgsig-sha256 …`. */
const SIGNATURE_HEADER = /^gpgsig/m;

/** Parses `git cat-file commit`: headers, an empty line and the message. */
export function parseCommit(output: string): Commit {
  const [headers, message = ""] = splitOnce(output, "\n\n");
  const [, name = "", email = "", date = ""] = AUTHOR_HEADER.exec(headers) ?? [];
  return { author: { name, email, date }, isSigned: SIGNATURE_HEADER.test(headers), message };
}

export type RemoteRefs = {
  /** Maps a ref's full name to its commit. */
  readonly commits: ReadonlyMap<string, string>;
  /** Maps a symbolic ref, such as `HEAD`, to the ref that it names. Only `--symref` lists them. */
  readonly targets: ReadonlyMap<string, string>;
};

/** Parses `git ls-remote`, whose lines are `ID\trefs/heads/main` or `ref: refs/heads/main\tHEAD`. */
export function parseRemoteRefs(output: string): RemoteRefs {
  const commits = new Map<string, string>();
  const targets = new Map<string, string>();
  for (const line of splitLines(output)) {
    const [value, name = ""] = splitOnce(line, "\t");
    if (value.startsWith("ref: ")) targets.set(name, value.slice("ref: ".length));
    else commits.set(name, value);
  }
  return { commits, targets };
}

/** Parses lines such as `username=ann`, which `git credential fill` and `git lfs env` print. Other lines are skipped. */
export function parseAssignments(output: string): ReadonlyMap<string, string> {
  const assignments = new Map<string, string>();
  for (const line of splitLines(output)) {
    const [name, value] = splitOnce(line, "=");
    if (value !== undefined) assignments.set(name, value);
  }
  return assignments;
}
