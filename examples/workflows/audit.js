// Reviewers audit parts of a repository, three at a time, and the findings are posted as one report.
// One failed audit does not lose the others. It suits a nightly schedule.
//
//   cotal run simulate audit.js --defaults
//   cotal run start audit.js --input '{"paths":["src/api","src/db"],"focus":"missing input validation"}'

const { paths = ["src", "test"], focus = "bugs and security problems", reportTo = "general" } = cotal.input ?? {};

async function audit(path) {
  let reviewer = null;
  try {
    reviewer = await spawn("reviewer");
    const { severity, findings } = await ask(reviewer, {
      name: "audit",
      prompt: `Audit ${path} for ${focus}. Change nothing. Rate the worst finding from 0 (none) to 3 (critical).`,
      schema: { severity: "number", findings: "string" },
      attempts: 2,
      deadline: "30m",
    });
    return { path, severity, findings };
  } catch (error) {
    return { path, severity: null, findings: `Not audited: ${error.message}` };
  } finally {
    // Otherwise every reviewer would keep running until the run ends.
    if (reviewer !== null) {
      await cotal.despawn(reviewer);
    }
  }
}

const results = await fanOut(paths, audit, { name: "paths", concurrency: 3 });

const worstFirst = sort(results, (result) => -(result.severity ?? 0));
const lines = worstFirst.map(({ path, severity, findings }) => `- ${path} (severity ${severity ?? "?"}): ${findings}`);
await cotal.post(reportTo, `Audit for ${focus}\n${lines.join("\n")}`, { name: "report" });

cotal.output(worstFirst);
