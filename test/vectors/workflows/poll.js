// Poll until the build has finished.
const states = [...cotal.input.states];
const settings = { ...cotal.input.settings };
delete settings.debug;
let state, polls = 0, level = 0;
do {
  await sleep(30 * 1000);
  state = states.shift();
  polls++;
} while (!["passed", "failed"].includes(state));
switch (state) {
  case "failed":
    level++;
  // falls through
  case "passed":
    level++;
}
cotal.output(JSON.stringify({ state, polls, level, settings }));
