/** The reference of workflow steps names every step and option, and its examples pass the checker and run. */
import { expect, test } from "vitest";
import { check, STEPS } from "../../../shared/application/language.ts";
import { parseScript } from "../../../shared/workflows/language/index.ts";
import { DESCRIPTOR_SIGNATURES } from "../../../shared/workflows/language/library/signatures.ts";
import { TestHost } from "../../workflows/support/workflow-engine.ts";
import { anchorOf, blocksOf, readPage } from "../pages.ts";

const PAGE = "workflow-steps.md";
const TEXT = readPage(`docs/reference/${PAGE}`);

/** Returns the text under each heading, up to the next heading of any level. */
function sectionsOf(page) {
  const sections = readPage(`docs/reference/${page}`).split(/^#+ /m);
  return new Map(sections.map((text) => [anchorOf(text.split("\n")[0]), text]));
}

/** Follows the step's link in the table at the top of the page. */
function sectionOf(step) {
  const rows = [...TEXT.matchAll(/^\| \[(`.+`)\]\((.*)#(.+?)\) \|/gm)];
  const row = rows.find(([, steps]) => steps.includes(`\`${step}\``) || steps.includes(`\`cotal.${step}\``));
  if (row === undefined) throw new Error(`the table of steps lacks ${step}`);
  const [, , page, anchor] = row;
  return sectionsOf(page || PAGE).get(anchor);
}

/** An option counts if it has a row in the section's table, or is in a signature such as `sleep(duration, { name? }?)`. */
function missingOptions(step, options, section) {
  const signature = new RegExp(`\`(?:cotal\\.)?${step}\\(.*?\``).exec(section)?.[0] ?? "";
  const inSignature = /\{.*\}/.exec(signature)?.[0].match(/\w+/g) ?? [];
  return options.filter((option) => !inSignature.includes(option) && !section.includes(`\n| \`${option}\` |`));
}

test.each([...STEPS.signatures])("the section of %s lists all its options", (step, { options }) => {
  expect(missingOptions(step, [...options.keys()], sectionOf(step))).toEqual([]);
});

test.each(Object.entries(DESCRIPTOR_SIGNATURES))(
  "the section on events lists %s and its options",
  (name, { options }) => {
    const section = sectionsOf(PAGE).get("events");
    expect(section).toContain(`\`${name}(`);
    expect(missingOptions(name, [...options.keys()], section)).toEqual([]);
  },
);

test("a missing step or option is noticed", () => {
  expect(() => sectionOf("teleport")).toThrow("lacks teleport");
  expect(missingOptions("turn", ["deadline", "timeout"], sectionOf("turn"))).toEqual(["timeout"]);
  expect(missingOptions("sleep", ["name", "jitter"], sectionOf("sleep"))).toEqual(["jitter"]);
});

const EXAMPLES = [...sectionsOf(PAGE)].flatMap(([anchor, section]) =>
  blocksOf(section)
    .filter(({ language }) => language === "js")
    .map(({ text }) => [anchor, text]),
);
/** The other examples must only complete. */
const RESULTS = {
  "child-runs": { output: ["loaded", "loaded", "loaded"] },
  "continuing-as-a-new-run": { continued: { input: 500 } },
  wait: { output: "someone agreed." },
};

test("every code block is a program that is tested, a simulation's script or a shell command", () => {
  const others = blocksOf(TEXT).filter(({ language }) => language !== "js");
  expect(others.map(({ language }) => language)).toEqual(["json", "sh"]);
  expect([...parseScript(JSON.parse(others[0].text)).keys()]).toEqual(["implement", "review", "approve"]);
  expect(EXAMPLES.map(([anchor]) => anchor)).toEqual(expect.arrayContaining(Object.keys(RESULTS)));
});

test.each(EXAMPLES)(
  "the example under #%s has no errors or warnings, and runs in a simulation",
  async (anchor, source) => {
    expect(check(source)).toEqual([]);
    const host = new TestHost({ batch: { result: "loaded" } });
    host.run = { ...host.run, input: null };
    expect(await host.finish(source)).toMatchObject(RESULTS[anchor] ?? { state: "completed" });
  },
);
