/** Generates the list of the workflow language's error codes. */
import { CODES } from "../../shared/workflows/language/codes.ts";
import type { Generated } from "./generated.ts";
import { generatedNotice } from "./markdown.ts";

const GROUPS = {
  L1: "Syntax",
  L2: "Names and variables",
  L3: "Arguments of steps",
  L4: "Run time",
  L5: "Journal, migration and fork",
  L6: "Simulation",
};

export function generateWorkflowErrors(): Generated[] {
  const sections = Object.entries(GROUPS).flatMap(([prefix, title]) => [
    `## ${title}\n`,
    "| Code | Cause | Fix |\n| --- | --- | --- |",
    ...Object.entries(CODES)
      .filter(([code]) => code.startsWith(prefix))
      .map(([code, [message, fix]]) => `| ${code} | ${message} | ${fix} |`),
    "",
  ]);
  const introduction = [
    "# Workflow errors\n",
    `${generatedNotice()}\n`,
    "These are the codes that checking, running or simulating a workflow can report. L3023 and the codes from L2101 to L2105 are\nwarnings, which do not stop a run from starting. `check` also uses some other codes for warnings. The [language reference](workflow-steps.md#errors) says which errors a program can catch.\n",
    "A step is a call that the run records in its journal, such as `spawn` or `turn`. A run's pins are the random seed, start\ntime and limits that were fixed when it started. Its effect ceiling is the maximum number of steps that it may perform.\nA host is a workflow daemon. The [language reference](workflow-language.md) explains `permits`, `conclave` and the other\nfunctions and options.\n",
  ];
  return [{ file: "docs/reference/workflow-errors.md", text: [...introduction, ...sections].join("\n") }];
}
