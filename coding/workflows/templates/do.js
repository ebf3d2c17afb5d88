// The workflow of `cotal do` in this project. It runs Cotal's built-in workflow, so it gets every later fix.
// Uncomment the options that you want, and try them without any agent:
//
//   cotal run simulate do.js --defaults --input '{"task":"Add a --verbose flag"}'
import { doTask } from "cotal/workflows/do";

await doTask({
  // How many turns the coder gets before you are asked what to do.
  // rounds: 5,

  prompts: {
    // Text is added to the built-in prompt. A function gets that prompt, and returns the one to use.
    // coder: "Follow the conventions in docs/STYLE.txt.",
    // reviewer: (prompt) => `${prompt}\n\nRefuse any change to the public API.`,
  },

  // A step of your own, after the review and before you are asked. Text that it returns goes back to the coder.
  // async beforeQuestion({ change }) {
  //   const lint = await cotal.exec("lint", { name: "lint", worktree: change.worktree });
  //   return lint.ok ? undefined : `The linter fails:\n${lint.stdout}${lint.stderr}`;
  // },
});
