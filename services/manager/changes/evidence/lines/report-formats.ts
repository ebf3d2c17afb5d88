/** Parses coverage reports in the formats LCOV, Cobertura and JaCoCo. */
import { join } from "node:path";
import sax from "sax";

/** Gets each line that a report lists. `names` are the ways in which the report may mean the file's path. */
export type OnLine = (names: readonly string[], line: number, hasRun: boolean) => void;

/** `write` takes the report one line at a time. Both functions throw if it is not valid. */
export type ReportParser = { readonly write: (text: string) => void; readonly end: () => void };

/** Such as `SF:src/sum.c` or `DA:12,0`. */
const LCOV_RECORD = /^(?<kind>[A-Z]+):(?<value>.*?)\r?$/;

/** Chooses the format by the report's first character. */
export function reportParser(onLine: OnLine): ReportParser {
  let parser: ReportParser | undefined;
  return {
    write(text) {
      const start = text.trimStart();
      if (start !== "") parser ??= start.startsWith("<") ? xmlParser(onLine) : lcovParser(onLine);
      parser?.write(text);
    },
    end() {
      if (parser === undefined) throw new Error("it is empty");
      parser.end();
    },
  };
}

function lcovParser(onLine: OnLine): ReportParser {
  let names: readonly string[] | undefined;
  return {
    write(text) {
      const { kind, value = "" } = LCOV_RECORD.exec(text.trimStart())?.groups ?? {};
      if (kind === "SF") names = [value];
      if (kind !== "DA" || names === undefined) return;
      const [line = 0, count = 0] = value.split(",").map(Number);
      onLine(names, line, count !== 0);
    },
    end() {
      if (names === undefined) throw new Error("it is not LCOV, Cobertura or JaCoCo");
    },
  };
}

function xmlParser(onLine: OnLine): ReportParser {
  const parser = sax.parser(true);
  const sourceRoots: string[] = [];
  let openTag = "";
  let packageName = "";
  let names: readonly string[] | undefined;
  // oxlint-disable-next-line unicorn/prefer-add-event-listener -- sax has only such properties.
  parser.onerror = (error) => {
    throw new Error(`it is not valid XML (${error.message.split("\n")[0]})`);
  };
  parser.ontext = (text) => {
    if (openTag === "source" && text.trim() !== "") sourceRoots.push(text.trim());
  };
  parser.onopentag = (tag) => {
    const { name, filename, number, hits, nr, ci } = tag.attributes as Readonly<Record<string, string | undefined>>;
    openTag = tag.name;
    // Cobertura.
    if (openTag === "class" && filename !== undefined)
      names = [...sourceRoots.map((root) => join(root, filename)), filename];
    if (openTag === "line" && hits !== undefined) onLine(names ?? [], Number(number), Number(hits) !== 0);
    // JaCoCo, where `ci` is the number of a line's instructions that ran.
    if (openTag === "package") packageName = name ?? "";
    if (openTag === "sourcefile") names = [join(packageName, name ?? "")];
    if (openTag === "line" && nr !== undefined) onLine(names ?? [], Number(nr), Number(ci ?? 0) !== 0);
  };
  return {
    write: (text) => void parser.write(`${text}\n`),
    end() {
      parser.close();
      if (names === undefined) throw new Error("it is not LCOV, Cobertura or JaCoCo");
    },
  };
}
