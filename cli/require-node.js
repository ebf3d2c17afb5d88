// Exits on a Node that is too old for Cotal. This file must use nothing that such a Node lacks.
const MIN_MAJOR = 26;

if (Number.parseInt(process.versions.node) < MIN_MAJOR) {
  const message = `this is Node ${process.versions.node}, which is too old`;
  const next = `install Node ${MIN_MAJOR} or newer`;
  const error = { kind: "error", code: "failed-precondition", message, next };
  if (process.argv.includes("--json")) console.log(JSON.stringify(error));
  else console.error(`cotal: ${message}; ${next}`);
  process.exit(1);
}
