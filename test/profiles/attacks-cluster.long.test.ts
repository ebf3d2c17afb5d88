/** Runs the misuse of valid credentials on three brokers. */
await import("./attacks.slow.long.test.ts?cluster");
