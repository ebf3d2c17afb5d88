/** Parses coverage reports in the formats LCOV, Cobertura and JaCoCo. */
import { join } from "node:path";
import sax from "sax";

/** What a report says about a line, or about a branch or a function on that line. */
export type Entry = {
  /** The ways in which the report may mean the file's path. The entries of a file share this array. */
  readonly names: readonly string[];
  readonly line: number;
  readonly kind: "line" | "branch" | "function";
  /** Tells apart the entries of one kind on a line. */
  readonly id: string;
  readonly hasRun: boolean;
};
type OnEntry = (entry: Entry) => void;

/** `write` takes the report one line at a time. Both functions throw if it is not valid. */
export type ReportParser = {
  readonly write: (text: string) => void;
  /** `hasBranches` says that the tool which wrote the report measured branches. */
  readonly end: () => { readonly hasBranches: boolean };
};

/** Such as `SF:src/sum.c` or `DA:12,0`. */
const LCOV_RECORD = /^(?<kind>[A-Z]+):\s*(?<value>.*)$/;
/** `LINE,NAME`, or `LINE,LAST_LINE,NAME`. A name may have commas. */
const LCOV_FUNCTION = /^(?<line>\d+),(?:\d+,)?(?<name>.*)$/;
/** Such as `50% (1/2)`. */
const CONDITION_COVERAGE = /\((?<taken>\d+)\/(?<all>\d+)\)/;
const UNKNOWN_FORMAT = "it is not LCOV, Cobertura or JaCoCo";

/** Chooses the format by the report's first character. */
export function reportParser(onEntry: OnEntry): ReportParser {
  let parser: ReportParser | undefined;
  return {
    write(text) {
      const start = text.trimStart();
      if (start !== "") parser ??= start.startsWith("<") ? xmlParser(onEntry) : lcovParser(onEntry);
      parser?.write(text);
    },
    end() {
      if (parser === undefined) throw new Error("it is empty");
      return parser.end();
    },
  };
}

/** Some tools write a count that has overflowed as a negative number. A branch that was never reached has `-`. */
function isRunCount(text = ""): boolean {
  if (text.trim() === "-") return false;
  if (text.trim() === "" || Number.isNaN(Number(text))) throw new Error(`"${text}" is not a count`);
  return Number(text) !== 0;
}

function lcovParser(onEntry: OnEntry): ReportParser {
  let names: readonly string[] | undefined;
  let hasBranches = false;
  /** The lines of the current file's functions. Several may have one name, and their counts come in the same order. */
  const functionLines = new Map<string, number[]>();

  function readRecord(file: readonly string[], kind: string | undefined, value: string): void {
    const [first = "", ...rest] = value.split(",");
    if (kind === "DA") onEntry({ names: file, line: Number(first), kind: "line", id: "", hasRun: isRunCount(rest[0]) });
    if (kind === "BRF") hasBranches = true;
    if (kind === "BRDA") {
      hasBranches = true;
      const id = rest.slice(0, -1).join(",");
      onEntry({ names: file, line: Number(first), kind: "branch", id, hasRun: isRunCount(rest.at(-1)) });
    }
    if (kind === "FN") {
      const { line, name = "" } = LCOV_FUNCTION.exec(value)?.groups ?? {};
      functionLines.set(name, [...(functionLines.get(name) ?? []), Number(line)]);
    }
    if (kind === "FNDA") {
      const id = rest.join(",");
      const line = functionLines.get(id)?.shift();
      if (line !== undefined) onEntry({ names: file, line, kind: "function", id, hasRun: isRunCount(first) });
    }
  }

  return {
    write(text) {
      const { kind, value = "" } = LCOV_RECORD.exec(text.trim())?.groups ?? {};
      if (kind === "SF") {
        names = [value];
        functionLines.clear();
      } else if (names !== undefined) readRecord(names, kind, value);
    },
    end() {
      if (names === undefined) throw new Error(UNKNOWN_FORMAT);
      return { hasBranches };
    },
  };
}

type Attributes = Readonly<Record<string, string | undefined>>;

/** Returns whether a line ran, and whether all its branches did if it has any. */
function readXmlLine(attributes: Attributes): { line: number; hasRun: boolean; hasAllBranches: boolean | undefined } {
  const { number, hits, nr, ci = "0", mi = "0", mb = "0" } = attributes;
  // JaCoCo counts the instructions that ran (`ci`), and the instructions and branches that were missed.
  if (nr !== undefined)
    return { line: Number(nr), hasRun: isRunCount(ci), hasAllBranches: !isRunCount(mi) && !isRunCount(mb) };
  const { taken, all } = CONDITION_COVERAGE.exec(attributes["condition-coverage"] ?? "")?.groups ?? {};
  return { line: Number(number), hasRun: isRunCount(hits), hasAllBranches: all === undefined ? all : taken === all };
}

function xmlParser(onEntry: OnEntry): ReportParser {
  const parser = sax.parser(true);
  const sourceRoots: string[] = [];
  let openTag = "";
  let packageName = "";
  let names: readonly string[] | undefined;
  let hasBranches = false;
  // oxlint-disable-next-line unicorn/prefer-add-event-listener -- sax has only such properties.
  parser.onerror = (error) => {
    throw new Error(`it is not valid XML (${error.message.split("\n")[0]})`);
  };
  parser.ontext = (text) => {
    if (openTag === "source" && text.trim() !== "") sourceRoots.push(text.trim());
  };
  parser.onopentag = (tag) => {
    const attributes = tag.attributes as Attributes;
    const { name = "", filename } = attributes;
    openTag = tag.name;
    // Cobertura.
    if (openTag === "class" && filename !== undefined)
      names = [...sourceRoots.map((root) => join(root, filename.trim())), filename.trim()];
    // JaCoCo.
    if (openTag === "package") packageName = name;
    if (openTag === "sourcefile") names = [join(packageName, name)];
    if (openTag !== "line" || names === undefined) return;

    const { line, hasRun, hasAllBranches } = readXmlLine(attributes);
    onEntry({ names, line, kind: "line", id: "", hasRun });
    if (hasAllBranches === undefined) return;
    hasBranches = true;
    onEntry({ names, line, kind: "branch", id: "all", hasRun: hasRun && hasAllBranches });
  };
  return {
    write: (text) => void parser.write(`${text}\n`),
    end() {
      parser.close();
      if (names === undefined) throw new Error(UNKNOWN_FORMAT);
      return { hasBranches };
    },
  };
}
