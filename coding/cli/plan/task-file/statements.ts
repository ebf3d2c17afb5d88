/** Finds the sentences and diagrams that relate tasks, such as `T003 blocks T004` in a section about dependencies. */
import type { Line } from "../checklist/lines.ts";
import type { File } from "./content.ts";
import type { Task } from "./names.ts";
import { findReferences } from "./references.ts";

export type Statement = {
  readonly line: Line;
  readonly first: readonly Task[];
  readonly second: readonly Task[];
  /**
   * `order` says that each of `first` comes before each of `second`. `chain` may mean only some of them, as in
   * `T001 → T002, T003 → T004`. `mention` relates them in words that are not known.
   */
  readonly kind: "order" | "chain" | "mention";
};

/** Between two names, as in `T002 depends on T001`. */
const SECOND_IS_EARLIER = /\b(?:depends? on|after|requires?|needs?|once|blocked by|waits? for)\b|←|<-|依[赖賴]/i;
/** Between two names, as in `T001 blocks T002`. */
const FIRST_IS_EARLIER = /(?<![\w-])(?:before|blocks?|then|unblocks?|enables?)\b|(?<![\p{L}`])(?:[→⇒↓]|[-=─]>|─[►▶])/iu;
/** Names that are further apart are probably in different clauses. */
const MAX_DISTANCE = 80;
/** Directly before a name in a task's own text. Its other mentions often describe what a later task will do. */
const TASK_DEPENDS = /\b(?:depends on|blocked by|(?:only|must be done|must run|do this|run this) after)\W{0,4}$/i;
const NOT_AN_ORDER = /\b(?:no|not|without|or)\b|n't|independent|parallel with|不依/i;
const IN_PARALLEL = /paral+el|concurrent|independent|together|\|\||∥|[并並平]行|並列|병렬|паралл/i;
/** A full stop, a semicolon, or a dash between spaces. */
const SENTENCE_END = /[.;]\s|[。；]|\s[-–—]\s(?!T\d)/;
/** A line of a diagram that continues the line above it: `↓`, or `└─ T004`. */
const CONTINUES_DIAGRAM = /^[│|\s]*(?:[↓▼└├→]|v$|[-+\\`]-+>)/;

export function findStatements({ outline, names }: File): Statement[] {
  const statements: Statement[][] = [];
  let above: readonly Task[] = [];
  let isLinked = false;
  for (const line of outline.prose) {
    const named = findReferences(line.text, line.number, names).flatMap(({ tasks }) => tasks);
    isLinked ||= CONTINUES_DIAGRAM.test(line.text);
    statements.push(statementsIn(line, names, undefined));
    if (named.length === 0) continue;
    if (isLinked) statements.push([{ line, first: above, second: [...new Set(named)], kind: "mention" }]);
    // The branches of a tree all continue its root.
    if (!line.text.includes("├")) above = [...new Set(named)];
    isLinked = false;
  }
  for (const task of names.tasks.filter(({ isTicked }) => !isTicked)) {
    const lines = [task.line, ...task.body.filter(({ isCode }) => !isCode)];
    statements.push(lines.flatMap((line) => statementsIn(line, names, task, outline.order === "sequence")));
  }
  return statements.flat();
}

/** In a task's own text, `subject` is that task. In a sequence, only a clear dependency of it counts as an order. */
function statementsIn(line: Line, names: File["names"], subject: Task | undefined, isSequence = false): Statement[] {
  return line.text.split(SENTENCE_END).flatMap((sentence) => {
    const references = findReferences(sentence, line.number, names);
    const isAboutParallelWork = IN_PARALLEL.test(sentence);
    return references.flatMap(({ start, tasks }, index): Statement[] => {
      const previous = references[index - 1];
      const between = sentence.slice(previous?.end ?? 0, start);
      const left = subject === undefined ? previous?.tasks : [subject];
      if (left === undefined) return [];
      const mention: Statement = { line, first: left, second: tasks, kind: "mention" };
      // A task's text can be long before it names another.
      const words = subject === undefined ? between : between.slice(-MAX_DISTANCE);
      const direction = isSequence ? (TASK_DEPENDS.test(words) ? "backward" : undefined) : directionOf(words);
      if (direction === undefined || NOT_AN_ORDER.test(words)) return isAboutParallelWork ? [] : [mention];
      const kind = subject === undefined && references.length > 2 ? "chain" : "order";
      return [direction === "forward" ? { ...mention, kind } : { line, first: tasks, second: left, kind }];
    });
  });
}

function directionOf(between: string): "forward" | "backward" | undefined {
  if (between.length > MAX_DISTANCE) return undefined;
  const isForward = FIRST_IS_EARLIER.test(between);
  if (isForward === SECOND_IS_EARLIER.test(between)) return undefined;
  return isForward ? "forward" : "backward";
}
