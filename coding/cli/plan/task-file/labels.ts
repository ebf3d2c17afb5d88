/** How other tools number their tasks and phases. Each function takes a line without its indentation. */

/** Agents translate a template's words into their user's language. */
export const TASK_WORD =
  /task|tarea|tarefa|tâche|aufgabe|attività|zadanie|задача|завдання|任务|任務|タスク|작업|태스크/;
export const PHASE_WORD =
  /phase|stage|milestone|wave|sprint|iteration|part|week|day|fase|etapa|étape|фаза|этап|阶段|階段|フェーズ|단계/;
const STEP_WORD = /step|paso|passo|schritt|шаг|крок|步骤|步驟|ステップ/;
/** `3`, `2.1` or `14b`. */
export const NUMBER = /\d{1,6}(?:\.\d{1,3}){0,4}(?:[a-z](?![a-z]))?/;

/** spec-kit's `T001`, with variants such as `T-001` and `T012a`, and its template's `TXXX`. */
const CODE = new RegExp(`(?<code>T-?(?=\\d\\d)${NUMBER.source}|TXXX)`);
/** `Task 3` or `TASK-003`. */
const NAMED_TASK = new RegExp(`(?:${TASK_WORD.source})[\\s-]{0,2}#?(?<named>[a-z]{0,2}${NUMBER.source})`);
/** `Step 3` or `Phase 3`. */
const NAMED_STEP = new RegExp(`(?:${STEP_WORD.source}|phase|stage)\\s?(?<step>${NUMBER.source})`);
/** `3.`, `3)`, `2.1`, `2.1.`, `A.1` or `A1.2`, but not the `404` of `404 page`, or the version `v1.2`. */
const OUTLINE_NUMBER = new RegExp(`(?=\\d+[a-z]?[.)]|[a-u]\\d{0,3}\\.\\d)(?<outline>(?:[a-u]\\.?)?${NUMBER.source})`);
/** What can come before a label: Kiro's `*` for an optional task, emphasis, a symbol such as `✅`, or `[P]`. */
const DECORATION = /(?:[\s\\*_`[~\p{Extended_Pictographic}\ufe0f]|(?<=\[)[Px ]\]){0,12}/u;
/** A task that stands for several, as in `Task 13-15`, gets the first number. */
const LABEL = new RegExp(
  `^(?<decoration>${DECORATION.source})` +
    `(?:${[CODE, NAMED_TASK, NAMED_STEP, OUTLINE_NUMBER].map(({ source }) => source).join("|")})` +
    `(?:[-–](?:T-?)?\\d{1,6})?(?![a-z\\d])[.):：\\]\`*_]{0,4}\\s*(?:[-–—:]\\s+)?(?<rest>.*)$`,
  "iu",
);
/** spec-kit's `[P]`, or the `(P)` of some templates for Kiro. */
const PARALLEL_MARK = /(?<!`)(?:\[P\]|\(P\))\s?/;
/** Kiro's `- [ ]* 2.1 Write a test`. */
const OPTIONAL_MARK = /^\\?\*\s/;

export type Label = {
  /** `code` is `T001`, `named` is `Task 1`, `step` is `Step 1`, and `outline` is `1.` or `1.2`. */
  readonly kind: (typeof KINDS)[number];
  readonly id: string;
  /** The title without the label. */
  readonly title: string;
  readonly isParallel: boolean;
};
const KINDS = ["code", "named", "step", "outline"] as const;

export function readLabel(text: string): Label | undefined {
  const groups = LABEL.exec(text)?.groups;
  const kind = KINDS.find((each) => groups?.[each] !== undefined);
  if (groups === undefined || kind === undefined) return undefined;
  const rest = withoutUnopenedEmphasis((groups["rest"] ?? "").replace(PARALLEL_MARK, "")).trim();
  const title = OPTIONAL_MARK.test(text) ? `${rest} (optional)` : rest;
  return { kind, id: groups[kind] ?? "", title, isParallel: PARALLEL_MARK.test(text) };
}

/** `**Task 1: Add the API**` leaves `Add the API**`. */
function withoutUnopenedEmphasis(title: string): string {
  const parts = title.split("**");
  const isInCode = (parts[0] ?? "").split("`").length % 2 === 0;
  return parts.length % 2 === 0 && !isInCode ? title.replace("**", "") : title;
}

/** `## Phase 1: Setup`. */
const HEADING = /^(?<marks>#{1,6})\s+(?<title>.*)$/;
/** `Phase 3.1`, `Phase II`, `Stage B`, `Step 2` or `第一阶段`. */
const NAMED_PHASE = new RegExp(
  `(?:${PHASE_WORD.source}|${STEP_WORD.source})` +
    `(?:\\s?(?<number>${NUMBER.source})|\\s(?:[ivx]{1,4}|[a-z]\\d?|one|two|three|four|five|six)(?![\\w'])|[一二三四五六七八九十])` +
    `|第?[一二三四五六七八九十\\d]{1,3}\\s?(?:${PHASE_WORD.source})(?![a-z])`,
);
const PHASE = new RegExp(`^${DECORATION.source}(?:${NAMED_PHASE.source})`, "iu");
/** `**Phase 1: Setup**`, `Phase 1:` or `- Phase 1`, but no long sentence that starts with those words. */
const PHASE_LINE = /^(?:[-*+]\s+)?(?<title>.{1,80})$/;
/** Deeper than any heading. */
const LINE_LEVEL = 7;

export type Heading = {
  readonly level: number;
  readonly title: string;
  /** `named` is `Phase 1: Setup`, and `outline` is OpenSpec's `1. Setup`. */
  readonly phase: "named" | "outline" | undefined;
  readonly number: string | undefined;
};

/** A line that names a phase counts as a heading, because people often write it in bold instead. */
export function readHeading(text: string): Heading | undefined {
  const marked = HEADING.exec(text)?.groups;
  const title = (marked ?? PHASE_LINE.exec(text)?.groups)?.["title"] ?? "";
  const level = marked?.["marks"]?.length ?? LINE_LEVEL;
  const named = PHASE.exec(title);
  if (named !== null) return { level, title, phase: "named", number: named.groups?.["number"] };
  if (marked === undefined) return undefined;
  const label = readLabel(title);
  const number = label?.kind === "outline" ? label.id : undefined;
  return { level, title, phase: number === undefined ? undefined : "outline", number };
}

export const isMarkedHeading = ({ level }: Heading): boolean => level < LINE_LEVEL;

/** Returns the label of a heading such as `### Task 3: Add the API` or `### T003 Add the API`. */
export function taskLabelOf(heading: Heading | undefined): Label | undefined {
  const label = heading !== undefined && isMarkedHeading(heading) ? readLabel(heading.title) : undefined;
  return label?.kind === "code" || label?.kind === "named" ? label : undefined;
}
