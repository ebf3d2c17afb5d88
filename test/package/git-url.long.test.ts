/** Runs the tests of the installed package on an installation from a git URL, for which npm builds it in a clone. */
await import("./install.slow.test.ts?git");
